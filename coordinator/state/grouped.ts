const NONE: ReadonlyMap<never, never> = new Map<never, never>();

/** Values by group and key, in the order of their coming. A group exists while somebody is in it. */
export class Grouped<Key, Value> {
  readonly #groups = new Map<string, Map<Key, Value>>();

  of(group: string): ReadonlyMap<Key, Value> {
    return this.#groups.get(group) ?? NONE;
  }

  set(group: string, key: Key, value: Value): void {
    const known = this.#groups.get(group);
    if (known === undefined) this.#groups.set(group, new Map([[key, value]]));
    else known.set(key, value);
  }

  delete(group: string, key: Key): void {
    const known = this.#groups.get(group);
    if (known?.delete(key) === true && known.size === 0) this.#groups.delete(group);
  }
}
