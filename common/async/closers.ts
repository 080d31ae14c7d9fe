type Closer = (outcome: { readonly hasStarted: boolean }) => Promise<void> | void;

/** Cleanup functions, run in reverse order because a component may depend on those started before it. */
export class Closers {
  readonly #closers: Closer[] = [];

  add(closer: Closer): void {
    this.#closers.push(closer);
  }

  /** Registers the component's `close`, and returns the component. */
  own<Component extends { close(): Promise<void> | void }>(component: Component): Component {
    this.add(() => component.close());
    return component;
  }

  async close(outcome = { hasStarted: true }): Promise<void> {
    for (const closer of this.#closers.splice(0).reverse()) await closer(outcome);
  }
}
