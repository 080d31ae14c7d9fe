/** Members in processes of their own that clients write to and read from, whatever strikes them. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { seededRandom } from "../../common/async/random.js";
import type { Random } from "../../common/async/random.js";
import { KeyValueClient } from "../simulation/raft/client.js";
import type { AttemptOutcome, KeyValueService } from "../simulation/raft/client.js";
import type { KeyValueCommand, KeyValueResult } from "../simulation/raft/key-value-store.js";
import { judge } from "./linearizability/checker.js";
import { formatHistory } from "./linearizability/history.js";
import type { Operation, Value } from "./linearizability/history.js";
import type { MemberReply, MemberRequest } from "./linearizable-member-program.js";
import { testProgram } from "./test-program.js";
import { until } from "./until.js";

const SEED = Number(process.env["SEED"] ?? "1");
const HISTORY = process.env["HISTORY"];
const CHILD = testProgram("linearizable-member-program");
const CLIENTS = 5;

/** What members are, as far as faults go. */
export type Victim = Readonly<Record<"kill" | "stop" | "heal", () => Promise<void> | void>>;

/**
 * Has clients write to the members and read from them while faults strike, and fails unless what they saw is
 * linearizable. SEED draws others; HISTORY=FILE keeps the history, as lines of JSON for other checkers.
 * @param options.others what may be struck as well.
 */
export async function assertLinearizable(
  context: Pick<TestContext, "diagnostic">,
  options: {
    readonly members: readonly MemberProcess[];
    readonly others?: readonly (readonly Victim[])[];
    readonly seconds: number;
  },
): Promise<void> {
  const { members, others = [], seconds } = options;
  const random = seededRandom(SEED);
  for (const member of members) member.start();
  await until(() => members.every(({ isReady }) => isReady), "all members are ready", 60_000);

  const history: Operation[] = [];
  const clients = startClients(members, history, random);
  await until(() => acknowledged(clients) > 20, "operations are acknowledged", 60_000);
  const groups = [members, ...others];
  const faults = await strike(groups, random, seconds * 1000);
  const before = acknowledged(clients);
  await until(() => acknowledged(clients) > before + 20, "operations go on in the end", 60_000);
  for (const client of clients) client.end();

  if (HISTORY !== undefined) writeFileSync(HISTORY, formatHistory(history));
  context.diagnostic(
    JSON.stringify({ operations: history.length, acknowledged: acknowledged(clients), ...faults }),
  );
  const judgement = judge(history);
  if (judgement.kind === "linearizable") return;
  const file = join(tmpdir(), `duck-history-${SEED}.jsonl`);
  writeFileSync(file, formatHistory(history));
  assert.fail(`${judgement.kind}: ${JSON.stringify(judgement).slice(0, 2_000)}\nthe history is in ${file}`);
}

function acknowledged(clients: readonly KeyValueClient[]): number {
  return clients.reduce((sum, client) => sum + client.acknowledged, 0);
}

/** Kills and stops them, at times two of a group at once, so that nothing can be decided for a while. */
async function strike(
  groups: readonly (readonly Victim[])[],
  random: Random,
  durationMs: number,
): Promise<{ readonly kills: number; readonly stops: number }> {
  const count = { kills: 0, stops: 0 };
  const untilMs = performance.now() + durationMs;
  while (performance.now() < untilMs) {
    const group = groups[Math.floor(random() * groups.length)] ?? [];
    const victims = group.filter(() => random() < 0.5).slice(0, 2);
    for (const victim of victims) {
      if (random() < 0.5) {
        await victim.kill();
        count.kills++;
      } else {
        await victim.stop();
        count.stops++;
      }
    }
    await delay(200 + random() * 1_500);
    for (const victim of victims) await victim.heal();
    await delay(random() * 2_000);
  }
  return count;
}

function startClients(
  members: readonly MemberProcess[],
  history: Operation[],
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
    submit: (id, command, answer) =>
      byId.get(id)?.ask({ command }, answer as (attempt: AttemptOutcome<unknown>) => void),
    read: (id, key, answer) =>
      byId.get(id)?.ask({ key }, answer as (attempt: AttemptOutcome<unknown>) => void),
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

type Answer = (attempt: AttemptOutcome<KeyValueResult | Value>) => void;
type Question = { readonly command: KeyValueCommand } | { readonly key: string };

/** One member's process. A stopped or dead one does not answer. */
export class MemberProcess implements Victim {
  readonly id: string;
  isReady = false;
  readonly #args: readonly string[];
  readonly #before: readonly string[];
  #child: ChildProcess | null = null;
  #questions = 0;
  #waiting = new Map<number, Answer>();

  /** @param before a command that becomes the program, such as one that changes the network namespace. */
  constructor(id: string, args: readonly string[], before: readonly string[] = []) {
    this.id = id;
    this.#args = args;
    this.#before = before;
  }

  start(): void {
    const [command = "", ...rest] = [...this.#before, process.execPath, ...CHILD, ...this.#args];
    const child = spawn(command, rest, {
      stdio: ["pipe", "pipe", "inherit"],
    });
    this.#child = child;
    // Writing to a killed child fails; the kill is what the test is about.
    child.stdin?.on("error", () => undefined);
    createInterface({ input: child.stdout }).on("line", (line) => {
      if (this.#child === child) this.#onReply(JSON.parse(line) as MemberReply);
    });
  }

  ask(question: Question, answer: (attempt: AttemptOutcome<unknown>) => void): void {
    if (!this.isReady) return;
    const request: MemberRequest = { id: ++this.#questions, ...question };
    this.#waiting.set(request.id, answer);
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
    const answer = this.#waiting.get(reply.id);
    this.#waiting.delete(reply.id);
    if ("value" in reply) answer?.({ kind: "done", value: reply.value });
    else answer?.({ kind: reply.hasNotHappened ? "refused" : "unknown", leaderId: null });
  }
}
