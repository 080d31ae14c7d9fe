/** Runs each coordinator as a process in its own network namespace. One of them has a small disk. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { createTierClient } from "../../cli/client/tier-client.js";
import type { TierClient } from "../../cli/client/tier-client.js";
import { createNetwork } from "../support/netns.js";
import type { Network } from "../support/netns.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { createTlsTier } from "../support/tls.js";
import { removeOrphanedDisks, SmallDisk } from "../support/small-disk.js";

export type NamespaceTierOptions = {
  readonly size: number;
  /** The `clusters` section of the configuration. */
  readonly clusters: string;
  /** Entries between two snapshots. Keep it low, so that a member that was down catches up by snapshot. */
  readonly snapshotEntries: number;
  /** The id of the member whose disk can fill up. */
  readonly smallDiskOf: string;
};

export type NamespaceTier = {
  readonly members: readonly NamespaceMember[];
  readonly network: Network;
  readonly smallDisk: SmallDisk;
  /** The member whose data directory is on `smallDisk`. */
  readonly onSmallDisk: NamespaceMember;
  /** A client that tries the given members in order, like duckctl with `--server`. */
  readonly client: (ids: readonly string[], isStale?: boolean) => TierClient;
  /** The leader of the highest term that any member reports. Null if no member knows a leader. */
  readonly leader: () => Promise<NamespaceMember | null>;
  readonly close: () => Promise<void>;
};

const GRPC_PORT = 7400;
const RAFT_PORT = 9910;
/** Room for six log segments plus the free space that the coordinator requires. */
const SMALL_DISK_MIB = 80;
const QUERY_TIMEOUT_MS = 800;

export function memberIdsOf(size: number): readonly string[] {
  return Array.from({ length: size }, (_, at) => `c${at + 1}`);
}

/** Resolves when all processes have been spawned. They may not have elected a leader yet. */
export async function startNamespaceTier(options: NamespaceTierOptions): Promise<NamespaceTier> {
  const ids = memberIdsOf(options.size);
  removeOrphanedDisks();
  const folder = mkdtempSync(join(tmpdir(), `duck-distant-${process.pid}-`));
  const closers: (() => Promise<void> | void)[] = [
    () => rmSync(folder, { recursive: true, force: true, maxRetries: 20 }),
  ];
  const close = async (): Promise<void> => {
    for (const closer of closers.splice(0).reverse()) await closer();
  };
  try {
    const network = await createNetwork(ids);
    closers.push(() => network.close());
    const authority = await createTlsTier("endurance");
    closers.push(() => authority.remove());
    const tls = await authority.open(await authority.issue("client", "tester"), "client");
    closers.push(() => tls.close());
    const smallDisk = new SmallDisk(join(folder, options.smallDiskOf, "disk"), SMALL_DISK_MIB);
    smallDisk.mount();
    closers.push(() => smallDisk.unmount());
    const bootstrap = ids.map((id) => `${network.addressOf(id)}:${RAFT_PORT}`);
    const members: NamespaceMember[] = [];
    for (const id of ids) {
      const address = network.addressOf(id);
      const files = await authority.issue("member", id, { hosts: [address] });
      const home = join(folder, id);
      mkdirSync(home, { recursive: true });
      const dataDir = id === options.smallDiskOf ? join(smallDisk.path, "data") : join(home, "data");
      const file = join(home, "clusterduck.yaml");
      writeFileSync(
        file,
        `${options.clusters}
coordinator:
  id: ${id}
  data_dir: ${dataDir}
  listen: "${address}:${GRPC_PORT}"
  http: off
  snapshot_entries: ${options.snapshotEntries}
  tls: ${JSON.stringify(files)}
transports:
  - {type: raft, address: "${address}:${RAFT_PORT}", bootstrap: ${JSON.stringify(bootstrap)}}
`,
      );
      members.push(new NamespaceMember({ id, file, dataDir, before: network.on(id) }));
    }
    closers.push(async () => void (await Promise.all(members.map((member) => member.kill()))));
    const servers = new Map(ids.map((id) => [id, `${network.addressOf(id)}:${GRPC_PORT}`]));
    const client: NamespaceTier["client"] = (memberIds, isStale = false) =>
      createTierClient({ servers: memberIds.flatMap((id) => servers.get(id) ?? []), tls }, { isStale });
    const onSmallDisk = members.find(({ id }) => id === options.smallDiskOf);
    if (onSmallDisk === undefined) throw new Error(`No member ${options.smallDiskOf}`);
    for (const member of members) member.launch();
    return {
      members,
      network,
      smallDisk,
      onSmallDisk,
      client,
      leader: () => findLeader(members, client),
      close,
    };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}

async function findLeader(
  members: readonly NamespaceMember[],
  client: NamespaceTier["client"],
): Promise<NamespaceMember | null> {
  const views = await Promise.all(
    members.map(async ({ id }) => {
      const connection = client([id], true);
      try {
        return await connection.control.listCoordinators({}, { timeoutMs: QUERY_TIMEOUT_MS });
      } catch {
        return null;
      } finally {
        connection.close();
      }
    }),
  );
  const known = views.filter((view) => view !== null && view.leaderId !== "");
  const newest = known.sort((left, right) => Number((right?.term ?? 0n) - (left?.term ?? 0n)))[0];
  return members.find(({ id }) => id === newest?.leaderId) ?? null;
}

type MemberOptions = {
  readonly id: string;
  readonly file: string;
  readonly dataDir: string;
  readonly before: readonly string[];
};

/** One coordinator, across restarts of its process. */
export class NamespaceMember {
  readonly id: string;
  readonly dataDir: string;
  readonly #options: MemberOptions;
  /** Unexpected exits, each with the last output of the process. */
  readonly unexpectedExits: string[] = [];
  /** Number of starts that failed with a message about the full disk. */
  refusedStarts = 0;
  readonly #programs: RunningProgram[] = [];
  #program: RunningProgram | null = null;
  #shouldRun = false;

  constructor(options: MemberOptions) {
    this.#options = options;
    this.id = options.id;
    this.dataDir = options.dataDir;
  }

  get isRunning(): boolean {
    return this.#program !== null;
  }

  launch(): void {
    if (this.#program !== null) return;
    const { file, before } = this.#options;
    const program = runProgram("duck-coordinator", ["-c", file], process.env, before);
    this.#program = program;
    this.#programs.push(program);
    this.#shouldRun = true;
    void program.ended.then((code) => {
      if (this.#program !== program) return;
      this.#program = null;
      if (!this.#shouldRun) return;
      const hasStarted = program.events.some(({ event }) => event === "coordinator.started");
      if (!hasStarted && /no space (is )?left|free, .* needed/.test(program.text())) {
        this.refusedStarts++;
        return;
      }
      const last = program.events.slice(-5).map((line) => JSON.stringify(line));
      this.unexpectedExits.push(`${this.id} ended with ${code}:\n${program.text()}${last.join("\n")}`);
    });
  }

  /** Resolves when the coordinator has started or exited, or after `limitMs`. */
  async started(limitMs: number): Promise<void> {
    const deadlineMs = performance.now() + limitMs;
    const isUp = (): boolean =>
      this.#program?.events.some(({ event }) => event === "coordinator.started") === true;
    while (this.isRunning && !isUp() && performance.now() < deadlineMs) await delay(50);
  }

  signal(signal: "SIGSTOP" | "SIGCONT"): void {
    this.#program?.signal(signal);
  }

  /** Sends SIGKILL to simulate a power loss, and resolves when the process has exited. */
  async kill(): Promise<void> {
    this.#shouldRun = false;
    const program = this.#program;
    this.#program = null;
    await program?.kill();
  }

  /** SIGTERM; resolves with the exit code. */
  async stop(): Promise<number | null> {
    this.#shouldRun = false;
    const program = this.#program;
    program?.signal("SIGTERM");
    return (await program?.ended) ?? null;
  }

  /** The output of all its processes, oldest first. */
  output(): string {
    return this.#programs
      .map(({ pid, events, text }) => {
        const lines = events.map((line) => `${JSON.stringify(line)}\n`);
        return `process ${pid}\n${text()}${lines.join("")}`;
      })
      .join("");
  }

  /** How often its processes have logged this event. */
  count(event: string): number {
    return this.#programs.reduce(
      (sum, { events }) => sum + events.filter((line) => line.event === event).length,
      0,
    );
  }
}
