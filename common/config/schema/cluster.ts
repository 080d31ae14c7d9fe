import * as z from "zod";
import { tagsField } from "../../model/tags.js";
import { check } from "../checks/index.js";
import { CONFIG_DEFAULTS } from "../defaults.js";
import { listedBalancer, namedBalancer } from "./balancer.js";
import { failoverPolicy } from "./failover-policy.js";
import { node } from "./node.js";
import { tagList } from "./tags.js";
import { trigger } from "./trigger.js";
import { TIMER, duration, durationOr, name, fraction } from "./values.js";
import type { CheckConfig } from "../checks/index.js";
import type { FailoverPolicy } from "./failover-policy.js";
import type { NodeConfig } from "./node.js";
import type { TriggerConfig } from "./trigger.js";

export type ClusterType = "redis" | "http" | "tcp" | "grpc";

export type ClusterConfig = {
  readonly name: string;
  readonly type: ClusterType;
  readonly nodes: readonly NodeConfig[];
  /** Ids of the agents that may register nodes; `*` is a wildcard. If absent, see `declaration-rules.ts`. */
  readonly agents?: readonly string[];
  readonly checks: readonly CheckConfig[];
  readonly triggers: readonly TriggerConfig[];
  /** Sorted names of the shared receivers that the cluster notifies. If absent, it notifies all. */
  readonly notifications?: readonly string[];
  /** If the cluster has no checks, its nodes count as healthy. */
  readonly passWithoutChecks: boolean;
  /** Service discovery reports them for each of its nodes. Absent if there are none. */
  readonly tags?: readonly string[];
  readonly minActiveNodes: number;
  readonly minSpareNodes: number;
  /** Lets agents start servers when the cluster has too few nodes. */
  readonly pool?: {
    /** The name of an entry in `agent.commands`. */
    readonly start: string;
    readonly maxPerAgent: number;
    /** Time for a new server to accept connections. If absent, the default applies. */
    readonly startTimeoutMs?: number;
  };
  /** Nodes that stay down this long are removed. Null to keep them. */
  readonly purgeUnavailableMs: number | null;
  /** Redis: `auto` replaces a failed primary; `off` and `observe` leave roles to another tool. Absent means manual. */
  readonly failover?: "auto" | "observe" | "off";
  readonly failoverPolicy?: FailoverPolicy;
  /** False turns off the failsafe: a primary without coordinators stays writable while its replicas follow it. */
  readonly failsafe?: false;
  readonly policy: PolicyConfig;
  readonly incidents?: IncidentTimes;
};

export type IncidentTimes = {
  /** The first notification is sent after a problem has lasted this long. It covers all failures so far. */
  readonly waitMs: number;
  /** The incident is resolved after all nodes have been healthy for this long. */
  readonly settleMs: number;
};

/** How votes become decisions, and the safeguards against wrong decisions. */
export type PolicyConfig = {
  /** How many of the configured coordinators must vote down to mark a node down. */
  readonly quorum: "majority" | "any" | "all" | number;
  readonly isDampingEnabled: boolean;
  /** Share of a cluster (0 to 1) that timeouts alone may remove from rotation. One node is always allowed. */
  readonly removalBudget: number;
  /** Panic mode starts when more than this share of nodes (0 to 1) is down. */
  readonly panicThreshold: number;
};

const DEFAULTS = CONFIG_DEFAULTS.policy;

/** The accepted values of `type`: each cluster type, and the aliases from the original clusterduck. */
const TYPE_NAMES = {
  redis: "redis",
  http: "http",
  tcp: "tcp",
  grpc: "grpc",
  "clusterduck-redis": "redis",
  "clusterduck-http": "http",
} as const satisfies Record<ClusterType, ClusterType> & Record<string, ClusterType>;

type TypeName = keyof typeof TYPE_NAMES;

/** Resolves the `type` of a cluster that has not been validated yet. Null if it is not a cluster type. */
export function parseClusterType(name: unknown): ClusterType | null {
  return typeof name === "string" && Object.hasOwn(TYPE_NAMES, name) ? TYPE_NAMES[name as TypeName] : null;
}

const clusterType = z
  .enum(Object.keys(TYPE_NAMES) as [TypeName, ...TypeName[]])
  .transform((word): ClusterType => TYPE_NAMES[word]);

const policy = z
  .strictObject({
    quorum: z
      .union([z.enum(["majority", "any", "all"]), z.int().min(1).max(99)], {
        error: "is not a valid quorum: use majority, any, all or a number of coordinators",
      })
      .default(DEFAULTS.quorum)
      .describe("How many of the configured coordinators must vote down to mark a node down"),
    damping: z
      .boolean()
      .default(DEFAULTS.isDampingEnabled)
      .describe("Flap damping: delay the return of a flapping node to rotation"),
    removal_budget: fraction
      .prefault(DEFAULTS.removalBudget)
      .describe("Maximum fraction of nodes that timeouts alone can take out of rotation"),
    panic_threshold: fraction
      .prefault(DEFAULTS.panicThreshold)
      .describe(
        "If more than this fraction of nodes is unhealthy, route to all nodes that are not confirmed dead",
      ),
  })
  .transform((value): PolicyConfig => ({
    quorum: value.quorum,
    isDampingEnabled: value.damping,
    removalBudget: value.removal_budget,
    panicThreshold: value.panic_threshold,
  }));

const TIMES = CONFIG_DEFAULTS.incidents;

const incidents = z
  .strictObject({
    wait: durationOr(TIMES.waitMs, TIMER).describe(
      "Send the first notification after a problem has lasted this long. It covers all failures until then",
    ),
    settle: durationOr(TIMES.settleMs, TIMER).describe(
      "Resolve the incident after all nodes have been healthy for this long",
    ),
  })
  .transform(({ wait, settle }) => ({ waitMs: wait, settleMs: settle }));

const agentPattern = z
  .string()
  .regex(
    /^[A-Za-z0-9*][A-Za-z0-9._:@*-]{0,127}$/,
    "is not a valid agent name or pattern: use letters, digits, . _ : @ - and *",
  );

const count = z.int().min(0).max(100_000);

/** One cluster. Its name is its key, which `normalise` adds. */
export const cluster = z
  .strictObject({
    type: clusterType.describe("Protocol of the nodes"),
    nodes: z.array(node).prefault([]).describe("Nodes of the cluster. Nodes can also be added at runtime"),
    agents: z
      .union([agentPattern, z.array(agentPattern)], { error: "expected an agent name, or a list of names" })
      .optional()
      .describe("Agents that may register additional nodes. * is a wildcard"),
    health_checks: z
      .array(check)
      .prefault([])
      .describe("Health checks. A node is healthy when all of them pass"),
    triggers: z.array(trigger).prefault([]).describe("Actions to run on events of this cluster"),
    notifications: z
      .union([z.literal(false), name, z.array(name)], {
        error:
          "expected names of top-level receivers, or false; to add a receiver for this cluster only, use triggers",
      })
      .transform((names) => (names === false ? [] : [...new Set([names].flat())].sort()))
      .optional()
      .describe("Top-level receivers that this cluster notifies, or false for none. Default: all"),
    balancers: z
      .union([z.array(listedBalancer), z.record(name, namedBalancer)], {
        error: "expected a list of load balancers, or a mapping by name",
      })
      .prefault([])
      .describe("Load balancers that route to this cluster"),
    tags: tagList.optional().describe("Tags that service discovery reports for every node of the cluster"),
    min_active_nodes: count
      .default(CONFIG_DEFAULTS.cluster.minActiveNodes)
      .describe("Put spare nodes in rotation when fewer nodes than this are healthy"),
    min_spare_nodes: count
      .default(CONFIG_DEFAULTS.cluster.minSpareNodes)
      .describe("Warn when fewer spare nodes than this are left"),
    pool: z
      .strictObject({
        start: name.describe("Name of a command in agent.commands, with `ports`, that starts a node"),
        max_per_agent: z
          .int()
          .min(1)
          .max(1_000)
          .default(CONFIG_DEFAULTS.cluster.maxPerAgent)
          .describe("Maximum number of nodes that one agent starts for this cluster"),
        start_timeout: duration(TIMER)
          .optional()
          .describe("Time for a new server to accept connections before it is stopped. Default: 90s"),
      })
      .optional()
      .describe("Let agents start nodes to reach min_active_nodes and min_spare_nodes"),
    purge_unavailable: duration({ minMs: 1000 })
      .optional()
      .describe("Remove nodes that have been down for this long"),
    failover: z
      .enum(["auto", "manual", "observe", "off"])
      .default("manual")
      .describe(
        "Redis: replace a failed primary automatically (auto), only on request (manual), or never (off). observe changes nothing, and records what auto would have done",
      ),
    failover_policy: failoverPolicy
      .optional()
      .describe("Redis: failover timeouts, replica eligibility and backups of diverged data"),
    failsafe: z
      .boolean()
      .default(true)
      .describe(
        "Redis: if no coordinator is reachable, the primary keeps accepting writes while its promotable replicas replicate from it",
      ),
    pass_without_checks: z
      .boolean()
      .default(CONFIG_DEFAULTS.cluster.passWithoutChecks)
      .describe("Treat nodes as healthy if the cluster has no health checks"),
    policy: policy.prefault({}).describe("Quorum, flap damping and limits on how many nodes leave rotation"),
    incidents: incidents.optional().describe("When an incident is reported, and when it is resolved"),
  })
  .transform((value) => ({
    type: value.type,
    nodes: value.nodes,
    ...tagsField(value.tags),
    ...(value.agents === undefined ? {} : { agents: [value.agents].flat() }),
    checks: value.health_checks,
    triggers: value.triggers,
    ...(value.notifications === undefined ? {} : { notifications: value.notifications }),
    balancers: Array.isArray(value.balancers)
      ? value.balancers.map((balancer, index) => ({ ...balancer, key: index }))
      : Object.entries(value.balancers).map(([key, balancer]) => ({ ...balancer, name: key, key })),
    passWithoutChecks: value.pass_without_checks,
    minActiveNodes: value.min_active_nodes,
    minSpareNodes: value.min_spare_nodes,
    ...(value.pool === undefined
      ? {}
      : {
          pool: {
            start: value.pool.start,
            maxPerAgent: value.pool.max_per_agent,
            ...(value.pool.start_timeout === undefined ? {} : { startTimeoutMs: value.pool.start_timeout }),
          },
        }),
    purgeUnavailableMs: value.purge_unavailable ?? null,
    ...(value.failover === "manual" ? {} : { failover: value.failover }),
    ...(value.failover_policy === undefined ? {} : { failoverPolicy: value.failover_policy }),
    ...(value.failsafe ? {} : { failsafe: false as const }),
    policy: value.policy,
    ...(value.incidents === undefined ? {} : { incidents: value.incidents }),
  }));
export const CLUSTER_KEYS: readonly string[] = Object.keys(cluster.in.shape);
export type ClusterEntry = z.output<typeof cluster>;
