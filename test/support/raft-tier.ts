/** A Raft group of separate processes, on loopback and real disks. */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { RaftLogStatus } from "../../coordinator/log/embedded/raft-log-status.js";
import type { Membership, MembershipChange } from "../../coordinator/log/raft/membership/membership.js";
import { freePorts } from "./free-port.js";
import { encodePut, KV_PATHS, RawClient } from "./raft-kv.js";
import type { LoadResponse, LoadRequest } from "./raft-kv.js";
import type { MemberOptions } from "./raft-member-program.js";
import { testProgram } from "./test-program.js";

const PROGRAM = testProgram("raft-member-program");

export type RaftTierOptions = {
  readonly size: number;
  readonly heartbeatMs?: number;
  readonly electionMs?: number;
  readonly snapshotEntries?: number;
  readonly segmentBytes?: number;
  /** The arguments to `node` that run a member. Default: raft-member-program. */
  readonly program?: readonly string[];
  /** The parent of the data directories. Default: the system's temporary folder. */
  readonly parent?: string;
};

export class RaftTierMember {
  readonly id: string;
  readonly options: MemberOptions;
  readonly client: RawClient;
  #child: ChildProcess | null = null;
  #exited: Promise<unknown> = Promise.resolve();
  /** The member's stderr since its last start. */
  errors = "";

  readonly #program: readonly string[];

  constructor(options: MemberOptions, program: readonly string[]) {
    this.id = options.id;
    this.#program = program;
    this.options = options;
    this.client = new RawClient(`127.0.0.1:${options.clientPort}`);
  }

  /** Null while the member is stopped. */
  get pid(): number | null {
    return this.#child?.pid ?? null;
  }

  get isRunning(): boolean {
    return this.#child !== null;
  }

  /** @throws Error with the member's stderr if it exits before it is ready. */
  async start(founding: Membership | null = this.options.founding): Promise<void> {
    const options: MemberOptions = { ...this.options, founding };
    const child = spawn(process.execPath, [...this.#program, JSON.stringify(options)], {
      stdio: ["ignore", "pipe", "pipe"],
    });
    this.#child = child;
    this.errors = "";
    child.stderr.on("data", (text: Buffer) => (this.errors += text.toString()));
    this.#exited = once(child, "exit").then(() => (this.#child = null));
    const isReady = new Promise<boolean>((resolve) => {
      createInterface({ input: child.stdout }).once("line", () => resolve(true));
    });
    const isUp = await Promise.race([isReady, this.#exited.then(() => false)]);
    if (!isUp) throw new Error(`Member ${this.id} ended: ${this.errors}`);
  }

  signal(name: "SIGKILL" | "SIGTERM" | "SIGSTOP" | "SIGCONT"): void {
    this.#child?.kill(name);
  }

  async kill(name: "SIGKILL" | "SIGTERM" = "SIGKILL"): Promise<void> {
    this.signal(name);
    await this.#exited;
  }

  put(key: string, value: string, timeoutMs?: number): Promise<Buffer> {
    return this.client.call(KV_PATHS.put, encodePut(key, value), timeoutMs);
  }

  /** Null if the member does not respond. */
  async status(): Promise<RaftLogStatus | null> {
    try {
      return (await this.client.ask("status", 1_000)).status ?? null;
    } catch {
      return null;
    }
  }

  /** Makes one membership change, retrying for up to `limitMs`. */
  async change(change: MembershipChange, limitMs = 20_000): Promise<void> {
    const deadlineMs = performance.now() + limitMs;
    for (;;) {
      try {
        await this.client.call(KV_PATHS.change, Buffer.from(JSON.stringify(change)));
        return;
      } catch (thrown) {
        if (performance.now() > deadlineMs) throw thrown;
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
    }
  }

  /** Generates load inside the member's process, which is where a coordinator proposes its decisions. */
  async load(request: LoadRequest): Promise<LoadResponse> {
    const timeoutMs = request.seconds * 1_000 + 30_000;
    const response = await this.client.call(KV_PATHS.load, Buffer.from(JSON.stringify(request)), timeoutMs);
    return JSON.parse(response.toString()) as LoadResponse;
  }

  async values(): Promise<ReadonlyMap<string, string>> {
    return new Map((await this.client.ask("values")).values);
  }
}

export class RaftTier {
  readonly directory: string;
  readonly members: RaftTierMember[];

  private constructor(directory: string, members: RaftTierMember[]) {
    this.directory = directory;
    this.members = members;
  }

  static async start(options: RaftTierOptions): Promise<RaftTier> {
    const directory = await mkdtemp(join(options.parent ?? tmpdir(), "duck-tier-"));
    const ports = await freePorts(options.size * 2 + 2);
    const founding = Array.from({ length: options.size }, (_, at) => ({
      id: `c${at + 1}`,
      role: "voter" as const,
      address: `127.0.0.1:${ports[at * 2] ?? 0}`,
    }));
    const members = Array.from({ length: options.size + 1 }, (_, at) => {
      const id = `c${at + 1}`;
      return new RaftTierMember(
        {
          id,
          dir: join(directory, id),
          port: ports[at * 2] ?? 0,
          clientPort: ports[at * 2 + 1] ?? 0,
          founding,
          heartbeatMs: options.heartbeatMs ?? 100,
          electionMs: options.electionMs ?? 1_000,
          snapshotEntries: options.snapshotEntries ?? 0,
          segmentBytes: options.segmentBytes ?? 8 * 1024 * 1024,
        },
        options.program ?? PROGRAM,
      );
    });
    // The last member is not started, so that a test can add it later.
    const tier = new RaftTier(directory, members);
    await Promise.all(members.slice(0, options.size).map((member) => member.start()));
    return tier;
  }

  member(id: string): RaftTierMember {
    const found = this.members.find((member) => member.id === id);
    if (found === undefined) throw new Error(`There is no member ${id}`);
    return found;
  }

  /**
   * The member that reports itself as leader with the highest term. @throws Error if there is none within `limitMs`.
   */
  async leader(limitMs = 15_000): Promise<RaftTierMember> {
    const deadlineMs = performance.now() + limitMs;
    for (;;) {
      const statuses = await Promise.all(
        this.members
          .filter(({ isRunning }) => isRunning)
          .map(async (member) => ({ member, status: await member.status() })),
      );
      const leaders = statuses
        .filter(({ status }) => status?.role === "leader")
        .sort((left, right) => (right.status?.term ?? 0) - (left.status?.term ?? 0));
      if (leaders[0] !== undefined) return leaders[0].member;
      if (performance.now() > deadlineMs) throw new Error(`No leader: ${JSON.stringify(statuses)}`);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  async close(): Promise<void> {
    for (const member of this.members) {
      member.signal("SIGCONT");
      await member.kill();
      member.client.close();
    }
    await rm(this.directory, { recursive: true, force: true, maxRetries: 20 });
  }
}
