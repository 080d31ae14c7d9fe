/** Computes a value once per object, and keeps it for as long as the object lives. The object must not change. */
export function memoizeByObject<Key extends object, Value>(
  compute: (key: Key) => Value,
): (key: Key) => Value {
  const values = new WeakMap<Key, Value>();
  return (key) => {
    let value = values.get(key);
    if (value === undefined) values.set(key, (value = compute(key)));
    return value;
  };
}

/** Computes a value at most once per turn of the event loop. */
export function memoizeForTurn<Value extends object>(compute: () => Value): () => Value {
  let value: Value | null = null;
  return () => {
    if (value === null) setImmediate(() => (value = null));
    return (value ??= compute());
  };
}
