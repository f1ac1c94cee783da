interface Store<K, V> {
  get(key: K): V | undefined;
  set(key: K, value: V): unknown;
}

/** Returns the value for `key`, after creating and storing it if the map has none. A rejected promise is kept too. */
export function getOrInsert<K, V>(map: Store<K, V>, key: K, create: (key: K) => NoInfer<V>): V {
  let value = map.get(key);
  if (value === undefined) map.set(key, (value = create(key)));
  return value;
}

/** Calls `create` once for each list of arguments. Nothing is evicted, so the arguments must come from a small set. */
export function memoize<Args extends (string | number | undefined)[], V>(
  create: (...args: Args) => V,
): (...args: Args) => V {
  const known = new Map<unknown, V>();
  return (...args) =>
    getOrInsert(known, args.length === 1 ? args[0] : JSON.stringify(args), () => create(...args));
}

/** Calls `create` once for each object, and keeps the result for as long as the object exists. */
export function perObject<K extends object, V>(create: (key: K) => V): (key: K) => V {
  const known = new WeakMap<K, V>();
  return (key) => getOrInsert(known, key, create);
}

/** Stores a value as the map's newest entry, and evicts the oldest entry if the map then has more than `max`. */
export function setNewest<K, V>(map: Map<K, V>, key: K, value: V, max: number): V {
  map.delete(key);
  const [oldest] = map.set(key, value).keys();
  if (map.size > max) map.delete(oldest as K);
  return value;
}
