import type * as z from "zod";
import { agent } from "./schema/agent.js";
import { namedBalancer, withNames } from "./schema/balancers/balancer.js";
import { cluster } from "./schema/cluster.js";
import { byName, listOf } from "./schema/codec.js";
import { coordinatorKeys, transport } from "./schema/coordinator.js";
import { defaulted, section } from "./schema/keys.js";
import { sharedReceivers } from "./schema/triggers/notify.js";

/** The whole file. `preprocess` has already moved top-level clusters under `clusters`. */
export const configFile = section({
  clusters: defaulted("clusters", byName(cluster), {}).describe(
    "Groups of nodes to check, by name. A cluster can also be a top-level key",
  ),
  balancers: defaulted("balancers", byName(namedBalancer).map(withNames), {}).describe(
    "Load balancers that route to one or more clusters, by name",
  ),
  notifications: defaulted("notifications", sharedReceivers, {}).describe(
    "Receivers that are notified of incidents and failovers in every cluster, by name",
  ),
  transports: defaulted("transports", listOf(transport), []).describe(
    "Connections between coordinators. `duck-coordinator init` and `join` write them for you",
  ),
  coordinator: defaulted("coordinator", section(coordinatorKeys), {}).describe(
    "Settings for `duck-coordinator` on this host",
  ),
  agent: defaulted("agent", agent, {}).describe("Settings for `duck-agent` on this host"),
});
export const fileSchema = configFile.schema;
export type FileEntries = z.output<typeof fileSchema>;

export const TOP_LEVEL_KEYS: readonly string[] = Object.keys(fileSchema.shape);
