import assert from "node:assert/strict";
import { ModuleSet, missingModuleError } from "../common/daemon/module-set.js";
import type { AgentCore, AgentHooks, AgentModule } from "./module.js";
import type { AgentInbound, StreamSession } from "./stream/stream-session.js";
import type { SourceConfig } from "../common/config/schema/sources.js";
import type { NodeListing, SourceContext } from "./sources/source.js";
import { untilAborted } from "../common/async/any-signal.js";
import type { AgentState } from "./state-store.js";
import type { AgentRoute } from "./status.js";
import { assertNoMissingModule } from "./missing-modules.js";

/** Starts the agent's modules when they are needed, and calls their hooks. */
export class AgentModuleRunner {
  readonly #list: readonly AgentModule[];
  readonly #core: AgentCore;
  readonly #set: ModuleSet<AgentCore, AgentHooks, AgentModule>;
  /** True between `start` and `stop`. */
  #isActive = false;
  /** Set by `run`, for modules that start later. */
  #launch: ((hooks: AgentHooks) => void) | null = null;

  constructor(list: readonly AgentModule[], core: AgentCore) {
    this.#list = list;
    this.#core = core;
    this.#set = new ModuleSet(
      list,
      () => core,
      (hooks, name) => this.#onStarted(hooks, name),
    );
  }

  get running(): readonly AgentHooks[] {
    return this.#set.running;
  }

  /** Starts the modules that the configuration or the saved state needs. @throws ClusterduckError UNIMPLEMENTED */
  async startNeeded(): Promise<void> {
    assertNoMissingModule(this.#list, this.#core);
    await this.#set.startWhere(({ isNeeded }) => isNeeded(this.#core.config(), this.#core.state()));
  }

  /** Null if all modules that the message needs are running. */
  startFor(message: AgentInbound): Promise<unknown> | null {
    return this.#set.startWhere(({ isNeededFor }) => isNeededFor?.(message));
  }

  attach(session: StreamSession): void {
    for (const { defaults } of this.#list)
      if (defaults)
        session.attach({ hello: defaults.hello ?? {}, heartbeat: () => defaults.heartbeat ?? {} });
    for (const { attach } of this.running) if (attach) session.attach(attach(session));
  }

  status(): object {
    const defaults = this.#list.map((module) => module.defaults?.status);
    return Object.assign({}, ...defaults, ...this.running.map(({ status }) => status?.())) as object;
  }

  stored(): Partial<AgentState> {
    return Object.assign({}, ...this.running.map(({ stored }) => stored?.())) as Partial<AgentState>;
  }

  /** Null if no module has this route. */
  readonly route = (path: string): AgentRoute | null => {
    const module = this.#list.find(({ routes }) => routes?.includes(path));
    if (module === undefined) return null;
    return async (request) => {
      const { onRequest } = await this.#set.start(module);
      assert(onRequest, "a module with routes handles requests");
      return onRequest(request);
    };
  };

  async *watchSource(config: SourceConfig, context: SourceContext): AsyncIterable<NodeListing> {
    const module = this.#list.find(({ sourceType }) => sourceType === config.type);
    if (module === undefined) throw missingModuleError("containers", `A ${config.type} source`);
    const hooks = await this.#set.start(module);
    assert(hooks.watchSource, "a module with a source type watches sources");
    yield* hooks.watchSource(config, context);
  }

  start(): void {
    this.#isActive = true;
    for (const { start } of this.running) start?.();
  }

  /** Resolves when `signal` has aborted and all modules have finished. Rejects as soon as one fails. */
  async run(signal: AbortSignal): Promise<void> {
    const runs: Promise<void>[] = [];
    await new Promise((resolve, reject) => {
      this.#launch = ({ run }) => {
        if (run === undefined) return;
        const running = run(signal);
        running.catch(reject);
        runs.push(running);
      };
      this.running.forEach(this.#launch);
      void untilAborted(signal).then(resolve);
    });
    for (const running of runs) await running;
  }

  /** Concurrent, so that a slow module does not keep another one working without its streams. */
  async stop(): Promise<void> {
    this.#isActive = false;
    await Promise.all(this.running.flatMap(({ stop }) => stop?.() ?? []));
  }

  /** Closes the listeners. */
  close(): Promise<void> {
    return this.#set.close();
  }

  #onStarted(hooks: AgentHooks, name: string): void {
    const { logger, coordinators } = this.#core;
    logger.debug("module.started", { module: name });
    if (hooks.attach) for (const session of coordinators.sessions()) session.attach(hooks.attach(session));
    if (!this.#isActive) return;
    hooks.start?.();
    this.#launch?.(hooks);
  }
}
