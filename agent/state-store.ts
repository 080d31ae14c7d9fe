import { mkdir, open, readFile } from "node:fs/promises";
import { join } from "node:path";
import writeFileAtomic from "write-file-atomic";
import * as z from "zod";
import type { ScheduledNode } from "../checks/schedule.js";
import { ClusterduckError } from "../common/errors.js";
import type { AddressHistory } from "./address-history.js";
import type { KeptServices } from "./discovery/known-services.js";
import { CONFIG_DEFAULTS } from "../common/config/defaults.js";
import type { CheckType, ClusterType } from "../common/config/model.js";
import type { FencingMemory } from "./fencing/memory.js";
import { NOTHING_TOLD } from "./primaries-cache.js";
import type { KeptPrimaries } from "./primaries-cache.js";

/** What an agent must know after a restart, even when no coordinator is there. */
export type AgentState = {
  /** Empty: it has never met a coordinator. */
  readonly clusterId: string;
  readonly nodes: readonly ScheduledNode[];
  /** Coordinators that were named by others: those of the configuration may all be replaced by now. */
  readonly coordinators: readonly string[];
  /** By node. */
  readonly fencing: Readonly<Record<string, FencingMemory>>;
  /** For clients of Redis Sentinel. */
  readonly primaries: KeptPrimaries;
  readonly addresses: AddressHistory;
};

/** Raise it only for a change that older agents must not ignore: they skip unknown fields. */
const FORMAT = 1;
const WORK_FILE = "assignment.json";
/** Apart from the rest, as it may be large and changes with every node of the tier. */
const SERVICES_FILE = "services.json";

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
});
const endpointSchema = z.object({ host: z.string(), port: z.int() });
const instanceSchema = endpointSchema.extend({
  isDown: z.boolean(),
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
/** This schema is the migration step for agent state: a field that is added later needs a default here. */
const workSchema = z.object({
  version: z.literal(FORMAT),
  clusterId: z.string(),
  /** Absent in files from before coordinators were remembered. */
  coordinators: z.array(z.string()).default([]),
  /** Absent in files from before agents answered clients of Redis Sentinel. */
  primaries: primariesSchema.optional(),
  addresses: z.object({ current: z.array(z.string()), former: z.array(z.string()) }).optional(),
  nodes: z.array(
    z.object({
      node: z.object({ cluster: z.string(), addr: z.string() }),
      epoch: z.int(),
      clusterType: anyType<ClusterType>(),
      checks: z.array(checkSchema),
      guard: z
        .object({ others: z.array(z.string()), peers: z.array(z.string()).exactOptional() })
        .exactOptional(),
    }),
  ),
  /** `FencingMemory.runId` by node, where older agents also read it. */
  runs: z.record(z.string(), z.string()).default({}),
  /** The rest of `FencingMemory`. */
  fencing: z
    .record(
      z.string(),
      z.object({
        upstream: z.object({ addr: z.string(), runId: z.string() }).optional(),
        wasWritableReplica: z.boolean().optional(),
      }),
    )
    .default({}),
});
const servicesSchema = z.object({
  version: z.literal(FORMAT),
  position: z.object({ term: z.int(), index: z.int() }),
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
        }),
      ),
    }),
  ),
});

/** The agent's memory on disk. Files are replaced whole and synced, directory included. */
export class StateStore {
  readonly #dir: string;
  /** Writes one after the other, so that an older one never ends last. */
  #last: Promise<void> = Promise.resolve();

  constructor(dir: string) {
    this.#dir = dir;
  }

  /**
   * @throws ClusterduckError DISK_FAILED when the directory cannot be made or a file not be read, and
   * LOG_CORRUPT for a file that is not ours, VERSION_UNSUPPORTED for a newer format.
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
    const work = await this.#read(WORK_FILE, workSchema);
    return {
      clusterId: work?.clusterId ?? "",
      nodes: work?.nodes ?? [],
      coordinators: work?.coordinators ?? [],
      fencing: Object.fromEntries(
        Object.entries(work?.runs ?? {}).map(([key, runId]) => [key, { ...work?.fencing[key], runId }]),
      ),
      primaries: work?.primaries ?? NOTHING_TOLD,
      addresses: work?.addresses ?? { current: [], former: [] },
    };
  }

  /** @throws ClusterduckError DISK_FAILED */
  save(state: AgentState): Promise<void> {
    const runs = Object.fromEntries(Object.entries(state.fencing).map(([key, { runId }]) => [key, runId]));
    return this.#write(WORK_FILE, { version: FORMAT, ...state, runs });
  }

  /** Null: nothing that could be used. All of it is told again, so that it keeps no agent from starting. */
  async loadServices(): Promise<KeptServices | null> {
    const kept = await this.#read(SERVICES_FILE, servicesSchema).catch(() => null);
    if (kept === null) return null;
    const { position, clusters } = kept;
    return {
      position,
      services: new Map(
        clusters.map(({ name, nodes }) => [name, new Map(nodes.map((node) => [node.addr, node]))]),
      ),
      indexes: new Map(clusters.map(({ name, index }) => [name, index])),
    };
  }

  /** @throws ClusterduckError DISK_FAILED */
  saveServices({ position, services, indexes }: KeptServices): Promise<void> {
    const clusters = [...services].map(([name, nodes]) => ({
      name,
      index: indexes.get(name) ?? 0,
      nodes: [...nodes.values()],
    }));
    return this.#write(SERVICES_FILE, { version: FORMAT, position, clusters });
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
    const write = async () => {
      try {
        await writeFileAtomic(path, text, { mode: 0o640 });
        await syncDirectory(this.#dir);
      } catch (cause) {
        throw new ClusterduckError("DISK_FAILED", `Cannot write "${path}"`, { cause });
      }
    };
    const written = this.#last.then(write, write);
    // The next write goes on after a failed one; the caller of this one hears of it.
    this.#last = written.catch(() => undefined);
    return written;
  }
}

/** The new name itself has to survive a power cut. */
export async function syncDirectory(dir: string): Promise<void> {
  const handle = await open(dir, "r");
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}
