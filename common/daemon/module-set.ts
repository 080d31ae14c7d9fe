import { Closers } from "../async/closers.js";
import { ClusterduckError } from "../errors.js";

/** An entry in a daemon's list of modules. It is the only part of an unused module that is loaded. */
export type LazyModule<Core, Hooks> = {
  readonly name: string;
  /** Imports the module's code. The function that it resolves to constructs the module. */
  readonly load: () => Promise<(core: Core, closers: Closers) => Hooks | Promise<Hooks>>;
};

/** Starts each module of a daemon at most once. A module that has started runs until the daemon stops. */
export class ModuleSet<Core, Hooks, Module extends LazyModule<Core, Hooks> = LazyModule<Core, Hooks>> {
  /** The hooks of the started modules, in the order of the daemon's list. */
  running: readonly Hooks[] = [];
  readonly #list: readonly Module[];
  readonly #core: () => Core;
  readonly #onStarted: (hooks: Hooks, name: string) => void;
  readonly #starts = new Map<LazyModule<Core, Hooks>, Promise<Hooks>>();
  readonly #started = new Map<LazyModule<Core, Hooks>, Hooks>();
  readonly #closers = new Closers();
  #isClosed = false;

  constructor(list: readonly Module[], core: () => Core, onStarted: (hooks: Hooks, name: string) => void) {
    this.#list = list;
    this.#core = core;
    this.#onStarted = onStarted;
  }

  /** Undefined unless the module has started. */
  get<Own extends Hooks>(module: LazyModule<Core, Own>): Own | undefined {
    return this.#started.get(module) as Own | undefined;
  }

  /** @throws what constructing the module throws, or ClusterduckError STOPPING after `close`. */
  start<Own extends Hooks>(module: LazyModule<Core, Own>): Promise<Own> {
    const start = this.#starts.get(module) ?? this.#start(module);
    this.#starts.set(module, start);
    return start as Promise<Own>;
  }

  /** Resolves when the needed modules run. Null if they already do, so that a caller can continue synchronously. */
  startWhere(isNeeded: (module: Module) => boolean | undefined): Promise<unknown> | null {
    const missing = this.#list.filter((module) => !this.#started.has(module) && isNeeded(module));
    return missing.length === 0 ? null : Promise.all(missing.map((module) => this.start(module)));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#starts.values());
    await this.#closers.close();
  }

  async #start(module: LazyModule<Core, Hooks>): Promise<Hooks> {
    const construct = await module.load();
    if (this.#isClosed)
      throw new ClusterduckError("STOPPING", `Cannot start module "${module.name}": the program is stopping`);
    const hooks = await construct(this.#core(), this.#closers);
    this.#started.set(module, hooks);
    this.running = this.#list.flatMap((each) => this.#started.get(each) ?? []);
    this.#onStarted(hooks, module.name);
    return hooks;
  }
}

/** @param what The method, setting or stored state that needs the module. It begins the message. */
export function missingModuleError(module: string, what: string): ClusterduckError {
  return new ClusterduckError(
    "UNIMPLEMENTED",
    `${what} needs the module "${module}", which this build does not have`,
    "Use a build that has the module, such as an official release",
  );
}
