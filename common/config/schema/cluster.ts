import * as z from "zod";
import { check } from "../checks/index.js";
import type { CheckConfig } from "../checks/index.js";
import { CONFIG_DEFAULTS } from "../defaults.js";
import { listedBalancer, namedBalancer, withNames } from "./balancers/balancer.js";
import { Codec, byName, listOf } from "./codec.js";
import type { ModelOf } from "./codec.js";
import { failoverPolicy } from "./modules/failover-policy.js";
import { defaulted, key, nullable, optional, section } from "./keys.js";
import { node } from "./node.js";
import { tagList } from "./tags.js";
import { trigger } from "./triggers/trigger.js";
import type { TriggerConfig } from "./triggers/trigger.js";
import { TIMER, duration, durationOr, fraction, name, oneOrMore, timer } from "./values.js";

/** The accepted values of `type`: each cluster type, and the aliases from the original clusterduck. */
const TYPE_NAMES = ["redis", "http", "tcp", "grpc", "clusterduck-redis", "clusterduck-http"] as const;
export type ClusterType = Exclude<(typeof TYPE_NAMES)[number], `clusterduck-${string}`>;

const clusterType = z.enum(TYPE_NAMES).transform((name) => name.replace("clusterduck-", "") as ClusterType);

/** Resolves the `type` of a cluster that has not been validated yet. Null if it is not a cluster type. */
export function parseClusterType(name: unknown): ClusterType | null {
  return TYPE_NAMES.some((each) => each === name) ? clusterType.parse(name) : null;
}

const quorum = z.union([z.enum(["majority", "any", "all"]), z.int().min(1).max(99)], {
  error: "is not a valid quorum: use majority, any, all or a number of coordinators",
});

/** How votes become decisions, and the safeguards against wrong decisions. */
const policy = section({
  quorum: defaulted("quorum", quorum, "majority").describe(
    "How many of the configured coordinators must vote a node down. `any` is faster, but raises more false alarms",
  ),
  isDampingEnabled: defaulted("damping", z.boolean(), true).describe(
    "Delay the return of a flapping node. Turn it off only for nodes that flap by design",
  ),
  removalBudget: defaulted("removal_budget", fraction, 0.34).describe(
    "Share of the nodes that may leave rotation for being slow or flapping; one node always may. The rest must carry the load",
  ),
  /** Above this share, the observers are more likely at fault than the nodes. */
  panicThreshold: defaulted("panic_threshold", fraction, 0.5).describe(
    "Panic mode: if a larger share of the nodes is down, route to all nodes that are not known to fail",
  ),
  ejectsOutliers: defaulted("eject_outliers", z.boolean(), false)
    .absentIf(false)
    .describe("Take a node out of rotation for a time if it passes its checks but fails requests"),
});
export type PolicyConfig = ModelOf<typeof policy>;

const incidents = section({
  waitMs: key("wait", durationOr(CONFIG_DEFAULTS.incidents.waitMs, TIMER)).describe(
    "Notify after a problem has lasted this long. Raise it if short failures resolve by themselves",
  ),
  settleMs: key("settle", durationOr(CONFIG_DEFAULTS.incidents.settleMs, TIMER)).describe(
    "Resolve the incident after all nodes have been healthy this long. Raise it if services flap",
  ),
});
export type IncidentTimes = ModelOf<typeof incidents>;

const pool = section({
  start: key("start", name).describe("The entry of `agent.commands` that starts a server. It needs `ports`"),
  maxPerAgent: defaulted("max_per_agent", z.int().min(1).max(1_000), 3).describe(
    "Most servers that one agent starts for this cluster",
  ),
  startTimeoutMs: optional("start_timeout", timer)
    .showDefault(CONFIG_DEFAULTS.server.startTimeoutMs)
    .describe("Stop a new server that does not accept connections within this time"),
});

const agentPattern = z
  .string()
  .regex(
    /^[A-Za-z0-9*][A-Za-z0-9._:@*-]{0,127}$/,
    "is not a valid agent name or pattern: use letters, digits, . _ : @ - and *",
  );
const agents = oneOrMore(agentPattern, { error: "expected an agent name, or a list of names" });

const receiverNames = new Codec(
  z.union([z.literal(false), name, z.array(name)], {
    error:
      "expected names of top-level receivers, or false; to add a receiver for this cluster only, use triggers",
  }),
  (names) => (names === false ? [] : [...new Set([names].flat())].sort()),
  (names) => (names.length === 0 ? false : names),
);

const [listed, named] = [listOf(listedBalancer), byName(namedBalancer)];
const balancers = new Codec(
  z.union([listed.schema, named.schema], "expected a list of load balancers, or a mapping by name"),
  (value, place) => (Array.isArray(value) ? listed.load(value, place) : withNames(named.load(value, place))),
);

const count = z.int().min(0).max(100_000);

export const clusterKeys = {
  type: key("type", clusterType).describe("Protocol of the nodes. The `clusterduck-` names are aliases"),
  nodes: defaulted("nodes", z.array(node), []).describe(
    "Addresses, or mappings with `addr`. `duckctl nodes add` and agents can add more",
  ),
  /** If absent, see `declaration-rules.ts`. */
  agents: optional("agents", agents).describe("Agents that may register nodes; `*` is a wildcard"),
  checks: defaulted("health_checks", listOf(check), []).describe(
    "Health checks. A node is healthy when all of them pass",
  ),
  triggers: defaulted("triggers", listOf(trigger), []).describe("Actions to run on events of this cluster"),
  notifications: optional("notifications", receiverNames).describe(
    "Top-level receivers to notify, or `false` for none. Default: all",
  ),
  balancers: defaulted("balancers", balancers, []).describe("Load balancers that route to this cluster"),
  tags: optional("tags", tagList)
    .absentIf([])
    .describe("Tags that service discovery reports for every node of the cluster"),
  minActiveNodes: defaulted("min_active_nodes", count, 0).describe(
    "Put spare nodes in rotation when fewer nodes than this are healthy",
  ),
  minSpareNodes: defaulted("min_spare_nodes", count, 0).describe(
    "Warn in `duckctl status` when fewer spare nodes are left",
  ),
  pool: optional("pool", pool).describe(
    "Let agents start and stop servers to match `min_active_nodes` and `min_spare_nodes`",
  ),
  purgeUnavailableMs: nullable("purge_unavailable", duration({ minMs: 1000 })).describe(
    "Remove nodes that stay down this long, unless most nodes are down",
  ),
  failover: defaulted("failover", z.enum(["auto", "manual", "observe", "off"]), "manual")
    .absentIf("manual")
    .printedIfAbsent("manual")
    .describe(
      "Redis: replace a failed primary automatically, only on request, or never. `observe` only records what `auto` would do",
    ),
  failoverPolicy: optional("failover_policy", failoverPolicy)
    .printedIfAbsent(CONFIG_DEFAULTS.failover)
    .describe("Redis: failover timeouts, replica eligibility and backups of diverged data"),
  failsafe: defaulted("failsafe", z.boolean(), true)
    .absentIf(true)
    .printedIfAbsent(true)
    .describe(
      "Redis with `failover: auto`: without coordinators, the primary accepts writes while its watched replicas replicate from it",
    ),
  passWithoutChecks: defaulted("pass_without_checks", z.boolean(), false).describe(
    "Without health checks, treat the nodes as healthy instead of unknown",
  ),
  policy: defaulted("policy", policy, {}).describe(
    "Quorum, flap damping and limits on how many nodes leave rotation",
  ),
  incidents: optional("incidents", incidents)
    .printedIfAbsent(CONFIG_DEFAULTS.incidents)
    .describe("When an incident is reported, and when it is resolved"),
};

export const cluster = section(clusterKeys);
export const CLUSTER_KEYS: readonly string[] = Object.keys(cluster.schema.shape);
export type ClusterEntry = ModelOf<typeof cluster>;

/** `normalise` adds the name and the ids, and moves the load balancers to the top level. */
export type ClusterConfig = Omit<ClusterEntry, "checks" | "triggers" | "balancers"> & {
  readonly name: string;
  readonly checks: readonly CheckConfig[];
  readonly triggers: readonly TriggerConfig[];
};
