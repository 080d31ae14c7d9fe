import * as z from "zod";
import { cluster } from "./schema/cluster.js";
import { namedBalancer } from "./schema/balancer.js";
import { agent, coordinator, transport } from "./schema/daemons.js";
import { sharedReceivers } from "./schema/notify.js";
import { name } from "./schema/values.js";

/** The schema of the whole file. `preprocess` has already moved top-level clusters under `clusters`. */
export const fileSchema = z.strictObject({
  clusters: z.record(name, cluster).prefault({}).describe("Groups of nodes to check, by name"),
  balancers: z
    .record(name, namedBalancer)
    .prefault({})
    .describe("Load balancers that route to one or more clusters, by name"),
  notifications: sharedReceivers
    .prefault({})
    .describe("Receivers that are notified of incidents and failovers in every cluster, by name"),
  transports: z
    .array(transport)
    .prefault([])
    .describe(
      "Raft connections between coordinators (type raft), and an alternative to coordinator.http (type http)",
    ),
  coordinator: coordinator.prefault({}).describe("Settings for duck-coordinator on this host"),
  agent: agent.prefault({}).describe("Settings for duck-agent on this host"),
});
export type FileEntries = z.output<typeof fileSchema>;

export const TOP_LEVEL_KEYS: readonly string[] = Object.keys(fileSchema.shape);
