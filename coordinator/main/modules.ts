import assert from "node:assert/strict";
import type { Closers } from "../../common/async/closers.js";
import { ModuleSet } from "../../common/daemon/module-set.js";
import { hasCode } from "../../common/errors.js";
import type { ApiModules } from "../api/context.js";
import type { InboundMessage, LinkModules } from "../fleet/agent-link.js";
import type { FleetServer } from "../fleet/agent-streams.js";
import type { CoordinatorCore, CoordinatorHooks, CoordinatorModule } from "../module.js";
import { COORDINATOR_MODULE_NAMES } from "../module.js";
import type { StateView } from "../state/model.js";
import type { CoordinatorOptions } from "./options.js";

/** Starts each module when the configuration, the state or an agent first needs it. */
export class CoordinatorModules implements LinkModules, ApiModules {
  readonly list: readonly CoordinatorModule[];
  isOpen = false;
  readonly #set: ModuleSet<CoordinatorCore, CoordinatorHooks, CoordinatorModule>;
  readonly #onFailure: (error: unknown) => void;
  #core: (CoordinatorCore & { readonly fleet: Pick<FleetServer, "attach"> }) | null = null;

  constructor({ modules, logger, onFailure }: Pick<CoordinatorOptions, "modules" | "logger" | "onFailure">) {
    this.list = modules;
    this.#onFailure = onFailure;
    this.#set = new ModuleSet(
      modules,
      () => this.core,
      (hooks, name) => {
        this.#core?.fleet.attach(hooks);
        logger.debug("module.started", { module: name });
      },
    );
  }

  get core(): CoordinatorCore {
    assert(this.#core !== null, "modules start after the core");
    return this.#core;
  }

  get running(): readonly CoordinatorHooks[] {
    return this.#set.running;
  }

  readonly get: CoordinatorCore["modules"]["get"] = (module) => this.#set.get(module);
  readonly start: CoordinatorCore["modules"]["start"] = (module) => this.#set.start(module);

  /** Starts the modules that are needed now, and from then on follows the state. */
  async open(
    core: CoordinatorCore & { readonly fleet: Pick<FleetServer, "attach"> },
    closers: Closers,
  ): Promise<void> {
    const { replica } = core;
    this.#core = core;
    closers.own(this.#set);
    // A coordinator that cannot run a configured module must not stay the leader.
    const follow = (): void =>
      void this.startForState(replica.state)?.catch((thrown: unknown) => {
        if (!hasCode(thrown, "STOPPING")) this.#onFailure(thrown);
      });
    closers.add(replica.onApplied(follow));
    closers.add(replica.onReplaced(follow));
    await this.startForState(replica.state);
    this.isOpen = true;
  }

  startForState(state: StateView): Promise<unknown> | null {
    return this.#set.startWhere(({ isNeeded }) => isNeeded?.(state, this.core.config));
  }

  startForMessage(message: InboundMessage): Promise<unknown> | null {
    return this.#set.startWhere(({ isNeededFor }) => isNeededFor?.(message));
  }
}

/** Completes a list of modules with a stand-in for each one that it lacks. */
export async function withStandIns(
  list: readonly CoordinatorModule[],
): Promise<readonly CoordinatorModule[]> {
  const missing = COORDINATOR_MODULE_NAMES.filter((name) => !list.some((module) => module.name === name));
  if (missing.length === 0) return list;
  const { standInFor } = await import("./stand-ins.js");
  return [...list, ...missing.map(standInFor)];
}
