import { isDeepStrictEqual } from "node:util";
import { CONFIG_DEFAULTS } from "../common/config/defaults.js";
import type { AgentConfig } from "../common/config/schema/agent.js";
import { missingModuleError } from "../common/daemon/module-set.js";
import type { AgentCore, AgentModule } from "./module.js";
import type { AgentState } from "./state-store.js";

/**
 * Rejects settings and stored data that need a module which is not in the list. A discovery listener at its default
 * address is only logged, as when its port is in use.
 * @throws ClusterduckError UNIMPLEMENTED
 */
export function assertNoMissingModule(list: readonly AgentModule[], core: AgentCore): void {
  const config = core.config();
  const isMissing = (module: string): boolean => !list.some(({ name }) => name === module);
  for (const [module, what, isUsed] of moduleUses(config, core.state()))
    if (isUsed && isMissing(module)) throw missingModuleError(module, what);
  for (const kind of ["dns", "http"] as const)
    if (config[kind] !== null && isMissing("discovery")) {
      const { message: reason, hint } = missingModuleError("discovery", `agent.${kind}`);
      core.logger.warn("discovery.not_served", { kind, reason, hint });
    }
}

function moduleUses(config: AgentConfig, { fencing }: AgentState) {
  const isCustom = (kind: "dns" | "http"): boolean =>
    config[kind] !== null && !isDeepStrictEqual(config[kind], CONFIG_DEFAULTS.agent[kind]);
  return [
    ["redis", "agent.sentinel", config.sentinel !== null],
    ["redis", "agent.probes", config.probes !== null],
    ["redis", "agent.pre_stop_socket", config.preStopSocket !== null],
    ["redis", "The fencing state in agent.state_dir", Object.keys(fencing).length > 0],
    ["discovery", "agent.dns", isCustom("dns")],
    ["discovery", "agent.http", isCustom("http")],
    ["discovery", "agent.consul_api", config.consulApi !== null],
    ["containers", "A docker source", config.sources.some(({ type }) => type === "docker")],
    ["pools", "A command with ports", Object.values(config.commands).some(({ ports }) => ports !== null)],
  ] as const;
}
