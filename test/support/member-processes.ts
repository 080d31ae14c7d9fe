/** A linearizability test for member processes: clients read and write while members are killed and paused. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { seededRandom } from "./seeded-random.js";
import type { Random } from "../../common/async/random.js";
import { KeyValueClient } from "../simulation/raft/client.js";
import type { AttemptOutcome, KeyValueService } from "../simulation/raft/client.js";
import type { KeyValueCommand, KeyValueResult } from "../simulation/raft/key-value-store.js";
import { checkLinearizability } from "./linearizability/checker.js";
import { formatHistory } from "./linearizability/history.js";
import type { HistoryOperation, HistoryValue } from "./linearizability/history.js";
import type { MemberReply, MemberRequest } from "./linearizable-member-program.js";
import { testProgram } from "./test-program.js";
import { until } from "./until.js";

const SEED = Number(process.env["SEED"] ?? "1");
const HISTORY = process.env["HISTORY"];
const CHILD = testProgram("linearizable-member-program");
const CLIENTS = 5;

/** A process that faults can be injected into. `stop` pauses it, and `heal` resumes or restarts it. */
export type FaultTarget = Readonly<Record<"kill" | "stop" | "heal", () => Promise<void> | void>>;

/**
 * Runs clients against the members while injecting faults, and fails unless the history is linearizable. SEED selects
 * other faults and operations. HISTORY=FILE saves the history as JSON lines for other checkers.
 * @param options.others Further groups of processes to inject faults into.
 */
export async function assertLinearizable(
  context: Pick<TestContext, "diagnostic">,
  options: {
    readonly members: readonly MemberProcess[];
    readonly others?: readonly (readonly FaultTarget[])[];
    readonly seconds: number;
  },
): Promise<void> {
  const { members, others = [], seconds } = options;
  const random = seededRandom(SEED);
  for (const member of members) member.start();
  await until(() => members.every(({ isReady }) => isReady), "all members are ready", 60_000);

  const history: HistoryOperation[] = [];
  const clients = startClients(members, history, random);
  await until(() => acknowledged(clients) > 20, "operations are acknowledged", 60_000);
  const groups = [members, ...others];
  const faults = await injectFaults(groups, random, seconds * 1000);
  const before = acknowledged(clients);
  await until(() => acknowledged(clients) > before + 20, "operations go on in the end", 60_000);
  for (const client of clients) client.end();

  if (HISTORY !== undefined) writeFileSync(HISTORY, formatHistory(history));
  context.diagnostic(
    JSON.stringify({ operations: history.length, acknowledged: acknowledged(clients), ...faults }),
  );
  const result = checkLinearizability(history);
  if (result.kind === "linearizable") return;
  const file = join(tmpdir(), `duck-history-${SEED}.jsonl`);
  writeFileSync(file, formatHistory(history));
  assert.fail(`${result.kind}: ${JSON.stringify(result).slice(0, 2_000)}\nthe history is in ${file}`);
}

function acknowledged(clients: readonly KeyValueClient[]): number {
  return clients.reduce((sum, client) => sum + client.acknowledged, 0);
}

/** Kills and pauses random processes, sometimes two of a group together so that it temporarily loses its quorum. */
async function injectFaults(
  groups: readonly (readonly FaultTarget[])[],
  random: Random,
  durationMs: number,
): Promise<{ readonly kills: number; readonly stops: number }> {
  const count = { kills: 0, stops: 0 };
  const untilMs = performance.now() + durationMs;
  while (performance.now() < untilMs) {
    const group = groups[Math.floor(random() * groups.length)] ?? [];
    const targets = group.filter(() => random() < 0.5).slice(0, 2);
    for (const target of targets) {
      if (random() < 0.5) {
        await target.kill();
        count.kills++;
      } else {
        await target.stop();
        count.stops++;
      }
    }
    await delay(200 + random() * 1_500);
    for (const target of targets) await target.heal();
    await delay(random() * 2_000);
  }
  return count;
}

function startClients(
  members: readonly MemberProcess[],
  history: HistoryOperation[],
  random: Random,
): readonly KeyValueClient[] {
  const startedMs = performance.now();
  const timeline = {
    get nowMs(): number {
      return performance.now() - startedMs;
    },
    in: (delayMs: number, run: () => void): void => void setTimeout(run, delayMs).unref(),
  };
  const byId = new Map(members.map((member) => [member.id, member]));
  const service: KeyValueService = {
    memberIds: () => members.map(({ id }) => id),
    submit: (id, command, onResponse) =>
      byId.get(id)?.ask({ command }, onResponse as (attempt: AttemptOutcome<unknown>) => void),
    read: (id, key, onResponse) =>
      byId.get(id)?.ask({ key }, onResponse as (attempt: AttemptOutcome<unknown>) => void),
  };
  return Array.from({ length: CLIENTS }, (_, at) => {
    const client = new KeyValueClient({
      id: `client${at + 1}`,
      timeline,
      random,
      service,
      history,
      keys: ["r1", "r2", "l1"],
      thinkMs: 20,
      attemptMs: 1_500,
      operationMs: 10_000,
    });
    client.start();
    return client;
  });
}

type OnResponse = (attempt: AttemptOutcome<KeyValueResult | HistoryValue>) => void;
type RequestBody = { readonly command: KeyValueCommand } | { readonly key: string };

/** One member's process. Requests get no response while it is paused or dead. */
export class MemberProcess implements FaultTarget {
  readonly id: string;
  isReady = false;
  readonly #args: readonly string[];
  readonly #wrapper: readonly string[];
  #child: ChildProcess | null = null;
  #lastRequestId = 0;
  #waiting = new Map<number, OnResponse>();

  /** @param wrapper A command prefix that execs the program, such as `ip netns exec NAME`. */
  constructor(id: string, args: readonly string[], wrapper: readonly string[] = []) {
    this.id = id;
    this.#args = args;
    this.#wrapper = wrapper;
  }

  start(): void {
    const [command = "", ...rest] = [...this.#wrapper, process.execPath, ...CHILD, ...this.#args];
    const child = spawn(command, rest, {
      stdio: ["pipe", "pipe", "inherit"],
    });
    this.#child = child;
    // Writes are expected to fail after the child is killed.
    child.stdin?.on("error", () => undefined);
    createInterface({ input: child.stdout }).on("line", (line) => {
      if (this.#child === child) this.#onReply(JSON.parse(line) as MemberReply);
    });
  }

  ask(body: RequestBody, onResponse: (attempt: AttemptOutcome<unknown>) => void): void {
    if (!this.isReady) return;
    const request: MemberRequest = { id: ++this.#lastRequestId, ...body };
    this.#waiting.set(request.id, onResponse);
    this.#child?.stdin?.write(`${JSON.stringify(request)}\n`);
  }

  kill(): void {
    this.#child?.kill("SIGKILL");
    this.#child = null;
    this.isReady = false;
    this.#waiting.clear();
  }

  stop(): void {
    this.#child?.kill("SIGSTOP");
  }

  heal(): void {
    if (this.#child === null) this.start();
    else this.#child.kill("SIGCONT");
  }

  #onReply(reply: MemberReply): void {
    if (reply.id === "ready") {
      this.isReady = true;
      return;
    }
    const onResponse = this.#waiting.get(reply.id);
    this.#waiting.delete(reply.id);
    if ("value" in reply) onResponse?.({ kind: "done", value: reply.value });
    else onResponse?.({ kind: reply.hasNotHappened ? "refused" : "unknown", leaderId: null });
  }
}
