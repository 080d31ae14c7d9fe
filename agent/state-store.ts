import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import writeFileAtomic from "write-file-atomic";
import * as z from "zod";
import type { ScheduledNode } from "../common/model/assignment.js";
import { serialQueue } from "../common/async/serial-queue.js";
import { AGENT_STATE_FILE } from "../common/config/files/state-dir.js";
import { ClusterduckError } from "../common/errors.js";
import type { AddressHistory } from "./address-history.js";
import { CONFIG_DEFAULTS } from "../common/config/defaults.js";
import type { CheckType } from "../common/config/checks/index.js";
import type { ClusterType } from "../common/config/schema/cluster.js";
import { FENCE_CAUSES, FENCE_OUTCOMES } from "../common/model/redis/fence.js";
import type { LoggedFence } from "../common/model/redis/fence.js";
import { syncDirectory } from "../common/system/sync-directory.js";
import type { FencingToken } from "../common/model/delivery.js";
import type { Catalog } from "../common/model/discovery/catalog.js";
import type { Services } from "../common/model/discovery/services.js";
import type { FollowedPrimary, StoredTerms } from "../common/model/redis/lease.js";
import { withSharedChecks } from "./stream/assignments.js";

/** What the agent needs to resume work after a restart while no coordinator is reachable. */
export type AgentState = {
  /** The installation ID. Empty if the agent has never connected to a coordinator. */
  readonly clusterId: string;
  readonly nodes: readonly ScheduledNode[];
  /** Addresses learned from coordinators. They are saved because all configured ones may have been replaced. */
  readonly coordinators: readonly string[];
  /** What fencing remembers about each local Redis server, by node key. */
  readonly fencing: Readonly<Record<string, FencingMemory>>;
  readonly fences?: readonly StoredFence[];
  /** Served to Redis Sentinel clients. */
  readonly primaries: StoredPrimaries;
  readonly addresses: AddressHistory;
};

/** What the agent stores, so that it can serve discovery after a restart without a coordinator. */
export type StoredServices = {
  readonly position: FencingToken;
  readonly services: Services;
  /** The version of each cluster's node list (see `indexOf`). */
  readonly indexes: ReadonlyMap<string, number>;
};

/** What the agent stores, so that it can serve the catalog after a restart without a coordinator. */
export type StoredCatalog = { readonly position: FencingToken; readonly catalog: Catalog };

/** `isReported`: the coordinators have recorded the fence with its current outcome. */
export type StoredFence = LoggedFence & { readonly isReported: boolean };

/** What the agent stores about one local Redis server, so that fencing survives an agent restart. */
export type FencingMemory = {
  /** The last `run_id` that was fenced or needed no fence. Empty if the server has never been seen. */
  readonly runId: string;
  /** The primary process that the server replicates from. */
  readonly upstream?: UpstreamPrimary | undefined;
  /** The last such process. It outlives `upstream`, because a restarted server still has that primary's data. */
  readonly followed?: FollowedPrimary | undefined;
  /** The agent has set `replica-read-only yes` to fence the server, and must set it back. */
  readonly wasWritableReplica?: boolean | undefined;
  /** The server was reached at an address of this host, so a server on another host cannot be its successor. */
  readonly isOnThisHost?: boolean | undefined;
  /** Present while the server is the primary. */
  readonly terms?: StoredTerms | undefined;
};

export type UpstreamPrimary = {
  readonly addr: string;
  readonly runId: string;
  /** The local process that the agent has detached from this primary, and may attach again. */
  readonly detachedRunId?: string | undefined;
};

/** What the agent stores, so that it can serve Sentinel clients after a restart without a coordinator. */
export type StoredPrimaries = DeepReadonly<z.output<typeof primariesSchema>>;
type DeepReadonly<Value> = { readonly [Key in keyof Value]: DeepReadonly<Value[Key]> };

export const NO_PRIMARIES: StoredPrimaries = { clusters: [], sentinels: [], quorum: 1 };

/** One file holds both, so an older agent that rewrites it leaves no outdated catalog behind. */
export type StoredDiscovery = StoredServices & { readonly catalog?: StoredCatalog | null };

/** The file format version. Raise it only for a change that older agents must not ignore: they skip unknown fields. */
const FORMAT = 1;
/** A separate file, because it can be large and changes whenever any node of the installation does. */
export const SERVICES_FILE = "services.json";

/** A newer coordinator may assign types that this agent does not know. The agent saves them, so it must load them too. */
const anyType = <Type extends string>(): z.ZodType<Type> => z.string().transform((name) => name as Type);

const checkSchema = z.object({
  id: z.string(),
  type: anyType<CheckType>(),
  options: z.record(z.string(), z.json()),
  everyMs: z.number().positive(),
  failingEveryMs: z.number().positive().exactOptional(),
  timeoutMs: z.number().positive(),
  fall: z.int().positive(),
  rise: z.int().positive(),
  trafficProxyProtocol: z.enum(["v1", "v2"]).exactOptional(),
});
const endpointSchema = z.object({ host: z.string(), port: z.int() });
const instanceSchema = endpointSchema.extend({
  isDown: z.boolean(),
  isForeign: z.literal(true).exactOptional(),
  isFenced: z.literal(true).exactOptional(),
  isSilent: z.literal(true).exactOptional(),
  info: z
    .object({
      runId: z.string(),
      isPrimary: z.boolean(),
      source: endpointSchema.nullable(),
      isLinkUp: z.boolean(),
      priority: z.int(),
      isAnnounced: z.boolean(),
      announcedAs: endpointSchema.nullable(),
    })
    .exactOptional(),
});
const primariesSchema = z.object({
  clusters: z.array(
    z.object({
      name: z.string(),
      primary: instanceSchema,
      replicas: z.array(instanceSchema),
      epoch: z.int(),
      downAfterMs: z.int().default(CONFIG_DEFAULTS.failover.downAfterMs),
      isPromoted: z.literal(true).exactOptional(),
    }),
  ),
  sentinels: z.array(
    z.object({ id: z.string(), host: z.string(), port: z.int(), networkIdentity: z.string() }),
  ),
  quorum: z.int(),
});
const fenceSchema = z.object({
  id: z.string().min(1),
  node: z.object({ cluster: z.string(), addr: z.string() }),
  reason: z.enum(FENCE_CAUSES).catch("external"),
  sinceMs: z.number(),
  durationMs: z.number().nonnegative(),
  outcome: z.enum(FENCE_OUTCOMES).catch("unknown"),
  isReported: z.boolean(),
  isObserved: z.literal(true).exactOptional(),
});
const guardSchema = z.object({
  others: z.array(z.string()),
  peers: z.array(z.string()).exactOptional(),
  routes: z.record(z.string(), z.string()).exactOptional(),
});
/** This schema is the migration step for agent state: a field that is added later needs a default here. */
const stateSchema = z.object({
  version: z.literal(FORMAT),
  clusterId: z.string(),
  /** Absent in files written by older agents, like `primaries` and `addresses`. */
  coordinators: z.array(z.string()).default([]),
  primaries: primariesSchema.optional(),
  fences: z.array(fenceSchema).optional(),
  addresses: z.object({ current: z.array(z.string()), former: z.array(z.string()) }).optional(),
  nodes: z.array(
    z.object({
      node: z.object({ cluster: z.string(), addr: z.string() }),
      epoch: z.int(),
      clusterType: anyType<ClusterType>(),
      checks: z.array(checkSchema),
      guard: guardSchema.exactOptional(),
      observedGuard: guardSchema.exactOptional(),
    }),
  ),
  /** `FencingMemory.runId` by node key. A separate field, because older agents read it here. */
  runs: z.record(z.string(), z.string()).default({}),
  /** The rest of `FencingMemory`. */
  fencing: z
    .record(
      z.string(),
      z.object({
        upstream: z
          .object({ addr: z.string(), runId: z.string(), detachedRunId: z.string().optional() })
          .optional(),
        followed: z.object({ runId: z.string(), replicationIds: z.array(z.string()) }).optional(),
        isOnThisHost: z.boolean().optional(),
        terms: z
          .object({
            id: z.string(),
            leaseMs: z.number(),
            watched: z.record(z.string(), z.string()),
            promotionId: z.string(),
            resumableId: z.string().optional(),
          })
          .optional(),
        wasWritableReplica: z.boolean().optional(),
      }),
    )
    .default({}),
});
const positionSchema = z.object({ term: z.int(), index: z.int() });
const catalogNodeSchema = z.object({
  addr: z.string(),
  weight: z.number(),
  isBackup: z.boolean(),
  isInRotation: z.boolean(),
  isInMaintenance: z.boolean(),
  role: z.enum(["primary", "replica"]).nullable(),
  tags: z.array(z.string()),
  attributes: z.record(z.string(), z.string()),
  networkIdentity: z.string(),
});
const catalogSchema = z
  .object({
    position: positionSchema,
    clusters: z.array(
      z.object({ name: z.string(), tags: z.array(z.string()), nodes: z.array(catalogNodeSchema) }),
    ),
  })
  .transform(({ position, clusters }): StoredCatalog => ({
    position,
    catalog: new Map(clusters.map(({ name, tags, nodes }) => [name, { tags, nodes: byAddr(nodes) }])),
  }));
const servicesSchema = z.object({
  version: z.literal(FORMAT),
  position: positionSchema,
  catalog: catalogSchema.optional(),
  clusters: z.array(
    z.object({
      name: z.string(),
      index: z.int(),
      nodes: z.array(
        z.object({
          addr: z.string(),
          ip: z.string(),
          weight: z.number(),
          networkIdentity: z.string(),
          isBackup: z.boolean(),
          isActive: z.boolean(),
          isPrimary: z.boolean(),
          isReplica: z.boolean(),
          tags: z.array(z.string()).exactOptional(),
        }),
      ),
    }),
  ),
});

/** Stores the agent's state on disk. Each file is replaced atomically, then the file and its directory are synced. */
export class StateStore {
  readonly #dir: string;
  /** Serializes writes, so that an older one never overwrites a newer one. */
  readonly #enqueue = serialQueue();

  constructor(dir: string) {
    this.#dir = dir;
  }

  /**
   * @throws ClusterduckError DISK_FAILED if the directory cannot be created or the file cannot be read, LOG_CORRUPT if
   * the file is invalid, VERSION_UNSUPPORTED if it has a newer format.
   */
  async load(): Promise<AgentState> {
    try {
      await mkdir(this.#dir, { recursive: true, mode: 0o750 });
    } catch (cause) {
      throw new ClusterduckError("DISK_FAILED", `Cannot create the state directory "${this.#dir}"`, {
        cause,
        hint: "Set agent.state_dir to a directory that this user can write to",
      });
    }
    const saved = await this.#read(AGENT_STATE_FILE, stateSchema);
    return {
      clusterId: saved?.clusterId ?? "",
      nodes: withSharedChecks(saved?.nodes ?? []),
      coordinators: saved?.coordinators ?? [],
      fencing: Object.fromEntries(
        Object.entries(saved?.runs ?? {}).map(([key, runId]) => [key, { ...saved?.fencing[key], runId }]),
      ),
      ...(saved?.fences === undefined ? {} : { fences: saved.fences }),
      primaries: saved?.primaries ?? NO_PRIMARIES,
      addresses: saved?.addresses ?? { current: [], former: [] },
    };
  }

  /** @throws ClusterduckError DISK_FAILED */
  save(state: AgentState): Promise<void> {
    const runs = Object.fromEntries(Object.entries(state.fencing).map(([key, { runId }]) => [key, runId]));
    return this.#write(AGENT_STATE_FILE, { version: FORMAT, ...state, fences: state.fences ?? [], runs });
  }

  /** Reads the discovery cache. An unusable file gives null, not an error: the coordinators resend the services. */
  async loadServices(): Promise<StoredDiscovery | null> {
    const saved = await this.#read(SERVICES_FILE, servicesSchema).catch(() => null);
    if (saved === null) return null;
    const { position, clusters, catalog } = saved;
    return {
      position,
      services: new Map(clusters.map(({ name, nodes }) => [name, byAddr(nodes)])),
      indexes: new Map(clusters.map(({ name, index }) => [name, index])),
      ...(catalog === undefined ? {} : { catalog }),
    };
  }

  /** @throws ClusterduckError DISK_FAILED */
  saveServices({ position, services, indexes, catalog }: StoredDiscovery): Promise<void> {
    const clusters = [...services].map(([name, nodes]) => ({
      name,
      index: indexes.get(name) ?? 0,
      nodes: [...nodes.values()],
    }));
    return this.#write(SERVICES_FILE, {
      version: FORMAT,
      position,
      clusters,
      catalog: catalog ? catalogForm(catalog) : undefined,
    });
  }

  async #read<T>(name: string, schema: z.ZodType<T>): Promise<T | null> {
    const path = join(this.#dir, name);
    let text: string;
    try {
      text = await readFile(path, "utf8");
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === "ENOENT") return null;
      throw new ClusterduckError("DISK_FAILED", `Cannot read "${path}"`, { cause });
    }
    let stored: { readonly version?: unknown } | null = null;
    try {
      stored = JSON.parse(text) as { readonly version?: unknown } | null;
      return schema.parse(stored);
    } catch (cause) {
      if (typeof stored?.version === "number" && stored.version > FORMAT) {
        throw new ClusterduckError(
          "VERSION_UNSUPPORTED",
          `Cannot read "${path}": it has format ${stored.version}, but this agent supports only format ${FORMAT}`,
          {
            hint: "Start the newer agent version that wrote it, or delete the file: the coordinators will resend the agent's checks",
          },
        );
      }
      throw new ClusterduckError("LOG_CORRUPT", `Cannot parse "${path}"`, {
        cause,
        hint: "Delete the file: the coordinators will resend the agent's checks",
      });
    }
  }

  #write(name: string, value: unknown): Promise<void> {
    const path = join(this.#dir, name);
    const text = `${JSON.stringify(value)}\n`;
    return this.#enqueue(async () => {
      try {
        await writeFileAtomic(path, text, { mode: 0o640 });
        await syncDirectory(this.#dir);
      } catch (cause) {
        throw new ClusterduckError("DISK_FAILED", `Cannot write "${path}"`, { cause });
      }
    });
  }
}

function catalogForm({ position, catalog }: StoredCatalog): unknown {
  return {
    position,
    clusters: [...catalog].map(([name, { tags, nodes }]) => ({ name, tags, nodes: [...nodes.values()] })),
  };
}

function byAddr<Node extends { readonly addr: string }>(nodes: readonly Node[]): ReadonlyMap<string, Node> {
  return new Map(nodes.map((node) => [node.addr, node]));
}
