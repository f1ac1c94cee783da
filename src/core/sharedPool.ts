/** How long a resource stays open after its last use, ms. */
const IDLE_MS = 60_000;

/** A resource that is held until its release. */
export interface Share<Resource> {
  readonly resource: Resource;
  /** The last release closes the resource, `idleMs` later if nobody uses it by then. Call it once. */
  release(idleMs?: number): Promise<void>;
}

interface Slot<Resource> {
  readonly opened: Promise<Resource>;
  users: number;
  idle?: NodeJS.Timeout;
}

/**
 * Resources that several callers share, such as connections: opened for the first, closed some time after the last.
 * After a failed open the next caller opens again.
 */
export class SharedPool<Settings, Resource> {
  private readonly slots = new Map<string, Slot<Resource>>();

  constructor(
    private readonly options: {
      /** Settings with equal names share one resource. */
      name(settings: Settings): string;
      /** Users of one resource; any number when left out. */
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
      // Unreferenced: an idle connection must not keep the process alive.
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
