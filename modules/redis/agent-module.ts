import { existsSync } from "node:fs";
import type { AgentModule } from "../../agent/module.js";
import { backupRoot } from "../../common/config/files/state-dir.js";
import { AGENT_REDIS_SETUP } from "./host/setup-option.js";
import { addPreStopCommand } from "./pre-stop/command.js";

/** Fences and backs up the local Redis servers, prepares their planned stops, and serves Sentinel clients and probes. */
export const agentRedisModule: AgentModule = {
  name: "redis",
  isNeeded: ({ sentinel, probes, preStopSocket, stateDir }, { nodes, fencing, fences = [] }) =>
    (sentinel ?? probes ?? preStopSocket) !== null ||
    nodes.some(isGuarded) ||
    Object.keys(fencing).length > 0 ||
    fences.length > 0 ||
    // A crash may have left a partial backup to delete.
    existsSync(backupRoot(stateDir)),
  isNeededFor: (message) =>
    message.case === "assignment"
      ? message.value.nodes.some(isGuarded)
      : message.case === "backupOrder" || message.case === "lease",
  routes: ["/pre-stop"],
  load: async () => (await import("./agent-hooks.js")).agentRedisHooks,
  defaults: { hello: { runsBackups: true }, status: { fences: [] } },
  commands: {
    add: addPreStopCommand,
    describeStatus: async (status) => (await import("./agent/status.js")).describeAgentRedis(status),
    setup: AGENT_REDIS_SETUP,
    prepareRemoval: async (context) => (await import("./host/removal.js")).prepareRedisRemoval(context),
  },
};

function isGuarded(node: { readonly guard?: unknown; readonly observedGuard?: unknown }): boolean {
  return (node.guard ?? node.observedGuard) !== undefined;
}
