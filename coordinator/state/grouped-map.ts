const NONE: ReadonlyMap<never, never> = new Map<never, never>();

/** A two-level map: values by group and key, in insertion order. Empty groups are removed. */
export class GroupedMap<Key, Value> {
  readonly #groups = new Map<string, Map<Key, Value>>();

  of(group: string): ReadonlyMap<Key, Value> {
    return this.#groups.get(group) ?? NONE;
  }

  set(group: string, key: Key, value: Value): void {
    const values = this.#groups.get(group);
    if (values === undefined) this.#groups.set(group, new Map([[key, value]]));
    else values.set(key, value);
  }

  delete(group: string, key: Key): void {
    const values = this.#groups.get(group);
    if (values?.delete(key) === true && values.size === 0) this.#groups.delete(group);
  }
}
