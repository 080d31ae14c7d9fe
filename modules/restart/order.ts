/** The order with which an agent runs the command for one node. */
import { parseAddress } from "../../common/model/address.js";
import { mapValues } from "../../common/map-values.js";
import { ATTRIBUTE_PREFIX } from "../../common/triggers/order.js";
import { sanitizeVariable } from "../../common/triggers/sanitize-variable.js";
import type { RunOrder, RunStart } from "../../common/triggers/order.js";
import type { RestartNode, RestartRecord } from "../../coordinator/state/restarts/model.js";

/** Every leader derives the same value from the state, so the agent recognizes a repeated order. */
export function restartRunStart({ cluster }: RestartRecord, { run, sinceMs, index }: RestartNode): RunStart {
  return { trigger: `${cluster} restart ${run?.slot ?? 0}`, atMs: Math.trunc(sinceMs), index };
}

export function restartOrder(restart: RestartRecord, entry: RestartNode): RunOrder {
  const { id, cluster, command } = restart;
  const { addr } = entry;
  const address = parseAddress(addr);
  const attributes = entry.run?.attributes ?? {};
  const variables: Record<string, string> = {
    CLUSTER: cluster,
    EVENT: "restart",
    RUN_ID: `${id}.${entry.index}`,
    NODE: addr,
    NODE_HOST: address.kind === "tcp" ? address.host : "",
    NODE_PORT: address.kind === "tcp" ? String(address.port) : "",
  };
  for (const [name, value] of Object.entries(attributes))
    variables[`${ATTRIBUTE_PREFIX}${name.toUpperCase().replaceAll(/\W/g, "_")}`] = String(value);
  return {
    start: restartRunStart(restart, entry),
    commands: [command],
    env: mapValues(variables, sanitizeVariable),
    input: `${JSON.stringify({ type: "restart", cluster, node: { cluster, addr, attributes } })}\n`,
  };
}
