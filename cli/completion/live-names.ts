import type { LiveNames } from "./completion.js";
import type { CliIo } from "../io.js";
import { resolveConnectionSettings } from "../client/connection-settings.js";
import type { ConnectionSettings } from "../client/connection-settings.js";
import { createTierClient } from "../client/tier-client.js";

/** Short, because the shell blocks on every Tab. */
const NAMES_TIMEOUT_MS = 700;

/** Fetches resource names for completion. The lists are empty if no coordinator responds in time. */
export async function fetchLiveNames(io: CliIo, server: string | undefined): Promise<LiveNames> {
  try {
    return await fetchNames(await resolveConnectionSettings(server === undefined ? {} : { server }, io.env));
  } catch {
    return { clusters: [], nodes: [], triggers: [], balancers: [] };
  }
}

async function fetchNames(connection: ConnectionSettings): Promise<LiveNames> {
  const client = createTierClient(connection, { isStale: true });
  const call = { timeoutMs: NAMES_TIMEOUT_MS };
  try {
    const [{ clusters }, { nodes }, { triggers }, { balancers }] = await Promise.all([
      client.control.listClusters({}, call),
      client.control.listNodes({}, call),
      client.control.listTriggers({}, call),
      client.control.listBalancers({}, call),
    ]);
    return {
      clusters: clusters.map((cluster) => cluster.name),
      nodes: nodes.map((node) => `${node.cluster}/${node.addr}`),
      triggers: triggers.map((trigger) => `${trigger.cluster}/${trigger.id}`),
      balancers: balancers.map((balancer) => balancer.name),
    };
  } finally {
    client.close();
  }
}
