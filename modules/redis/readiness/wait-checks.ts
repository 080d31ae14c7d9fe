/** The readiness check of the server settings that `wait_replicas` and `wait_aof` depend on. Pure. */
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { SET_AND_SAVE } from "../../../common/redis/save-hints.js";
import { FLUSHING_LOADS } from "../safety/history.js";
import type { InspectedServer } from "./inspect.js";
import { AFFECTED, advice, blocker, checkEach, setEverywhere } from "./item.js";
import type { CheckFinding, ReadinessItem } from "./item.js";
import { ENABLE_AOF, hasAof } from "./persistence-checks.js";
import { isOlderThan, versionText } from "./server-version.js";
import { evicts } from "./settings-checks.js";

export function checkWaitSettings(
  { waitReplicas = 0, waitAof }: FailoverPolicy,
  servers: readonly InspectedServer[],
): ReadinessItem[] {
  if (waitReplicas === 0) return [];
  const okMessage = servers.every(({ settings }) => settings["repl-diskless-load"] !== undefined)
    ? `Every node supports ${waitAof === true ? "WAITAOF" : "WAIT"}, evicts no keys, and keeps its data until a full sync has arrived`
    : "No node evicts keys. Checking other settings needs CONFIG GET";
  return checkEach("wait-settings", servers, okMessage, (server) =>
    [waitAof === true ? checkWaitAof(server) : [], checkDisklessLoad(server), checkEviction(server)].flat(),
  );
}

function checkWaitAof(server: InspectedServer): CheckFinding | [] {
  const { info, settings } = server;
  const otherwise = "or remove failover_policy.wait_aof";
  if (isOlderThan(info, 7, 2))
    return blocker(
      `wait_aof is set, but ${versionText(info)} on ${AFFECTED} has no WAITAOF`,
      `Upgrade to Redis 7.2 or later or to Valkey, ${otherwise}`,
    );
  const isUnknown = settings.appendonly === undefined && info.get("loading") === "1";
  if (!hasAof(server) && !isUnknown)
    return blocker(
      `wait_aof is set, but AOF is off on ${AFFECTED}, so WAITAOF cannot confirm writes there`,
      `Remove failover_policy.wait_aof, or enable the AOF: ${ENABLE_AOF}`,
    );
  if (settings.appendfsync === "no")
    return blocker(
      `wait_aof is set, but appendfsync is "no" on ${AFFECTED}, so WAITAOF times out`,
      `Set \`appendfsync everysec\` or \`always\` on every node ${SET_AND_SAVE}, ${otherwise}`,
    );
  if (settings["no-appendfsync-on-rewrite"] !== "yes") return [];
  return advice(
    `no-appendfsync-on-rewrite is "yes" on ${AFFECTED}, so WAITAOF stalls during a snapshot or an AOF rewrite`,
    setEverywhere("no-appendfsync-on-rewrite no"),
  );
}

function checkDisklessLoad({ settings }: InspectedServer): CheckFinding | [] {
  const mode = settings["repl-diskless-load"] ?? "";
  if (!FLUSHING_LOADS.includes(mode)) return [];
  return advice(
    `repl-diskless-load is ${mode} on ${AFFECTED}: a replica deletes its copy of the confirmed writes when a full sync begins. They can be lost if the primary fails before it ends`,
    `Set \`repl-diskless-load disabled\` or \`swapdb\` on every node ${SET_AND_SAVE}`,
  );
}

function checkEviction(server: InspectedServer): CheckFinding | [] {
  if (!evicts(server)) return [];
  return advice(
    `maxmemory-policy is ${server.info.get("maxmemory_policy")} on ${AFFECTED}: when its memory is full, Redis evicts confirmed writes too`,
    setEverywhere("maxmemory-policy noeviction"),
  );
}
