/** How long a resource stays open after its last use, in ms. */
const IDLE_MS = 60_000;

/** One caller's reference to a pooled resource. */
export interface Share<Resource> {
  readonly resource: Resource;
  /**
   * Releases the reference; call it only once. After the last release, the resource is closed unless it is taken again
   * within `idleMs`.
   */
  release(idleMs?: number): Promise<void>;
}

interface Slot<Resource> {
  readonly opened: Promise<Resource>;
  users: number;
  idle?: NodeJS.Timeout;
}

/**
 * A reference-counted pool of shared resources, such as connections. A resource is opened for its first caller and
 * closed some time after its last release. If opening fails, the next caller tries again.
 */
export class SharedPool<Settings, Resource> {
  private readonly slots = new Map<string, Slot<Resource>>();

  constructor(
    private readonly options: {
      /** Returns the pool key. Settings with the same key share a resource. */
      name(settings: Settings): string;
      /** Maximum number of callers per resource before another resource is opened. Unlimited by default. */
      readonly maxUsers?: number | undefined;
      open(settings: Settings): Promise<Resource>;
      close(resource: Resource): Promise<void>;
    },
  ) {}

  async use<T>(settings: Settings, operation: (resource: Resource) => Promise<T>): Promise<T> {
    const { resource, release } = await this.take(settings);
    try {
      return await operation(resource);
    } finally {
      void release(IDLE_MS);
    }
  }

  async take(settings: Settings): Promise<Share<Resource>> {
    const { maxUsers = Infinity } = this.options;
    let name = this.options.name(settings);
    while ((this.slots.get(name)?.users ?? 0) >= maxUsers) name += '+';
    const slot = this.slots.get(name) ?? this.open(name, settings);
    slot.users += 1;
    clearTimeout(slot.idle);
    const resource = await slot.opened;
    const release = async (idleMs = 0) => {
      slot.users -= 1;
      if (slot.users > 0) return;
      if (idleMs === 0) return await this.close(name, slot);
      // The timer is unref'd so that it does not keep the process alive.
      slot.idle = setTimeout(() => void this.close(name, slot).catch(() => undefined), idleMs);
      slot.idle.unref();
    };
    return { resource, release };
  }

  /** Closes all unused resources now. */
  async closeIdle(): Promise<void> {
    const idle = [...this.slots].filter(([, slot]) => slot.users === 0);
    await Promise.all(idle.map(([name, slot]) => this.close(name, slot)));
  }

  private open(name: string, settings: Settings): Slot<Resource> {
    const slot: Slot<Resource> = { opened: this.options.open(settings), users: 0 };
    this.slots.set(name, slot);
    slot.opened.catch(() => this.slots.delete(name));
    return slot;
  }

  private async close(name: string, slot: Slot<Resource>): Promise<void> {
    clearTimeout(slot.idle);
    this.slots.delete(name);
    await this.options.close(await slot.opened);
  }
}
