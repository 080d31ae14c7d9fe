/** Concurrent clients of the control API. They record a history for the linearizability check. */
import { randomBytes } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import type { ControlClient, TierClient } from "../../cli/client/tier-client.js";
import { ClusterduckError } from "../../common/errors.js";
import { seededRandom } from "../support/seeded-random.js";
import type { Random } from "../../common/async/random.js";
import { isUnsent } from "../../common/grpc/transport-error.js";
import type { HistoryAction, HistoryOperation } from "../support/linearizability/history.js";
import type { NamespaceTier } from "./namespace-tier.js";

/**
 * API state that the test treats as a read/write register. For `overlay` the value is a node's maintenance reason, and
 * for `node` it is the node's comment. The value is "" if the override or the node does not exist.
 */
type Register = { readonly kind: "overlay" | "node"; readonly addr: string };

const REGISTERS_PER_KIND = 2;
/** The clients move to new registers at this interval, so that each history stays short enough to check. */
const WINDOW_MS = 12_000;
const CALL_TIMEOUT_MS = 5_000;
const THINK_MS = 30;
/** A YAML comment of 480 kB of random data, which makes the log outgrow its segments despite compression. */
const BULK = `# bulk ${randomBytes(360_000).toString("base64")}\n`;

/** The `clusters` section for a run of this length. The nodes of `overlay` registers exist from the start. */
export function clustersFor(durationMs: number): string {
  const windows = Array.from({ length: windowOf(durationMs) + 1 }, (_, window) => window);
  const nodes = windows.flatMap((window) => registersOf(window).filter(({ kind }) => kind === "overlay"));
  return `clusters:
  overlay: {type: tcp, nodes: ${JSON.stringify(nodes.map(({ addr }) => addr))}}
  node: {type: tcp}
  growing: {type: tcp}
  bulk: {type: tcp}`;
}

function windowOf(atMs: number): number {
  return Math.floor(atMs / WINDOW_MS);
}

function registersOf(window: number): readonly Register[] {
  const numbers = Array.from({ length: REGISTERS_PER_KIND }, (_, number) => number);
  return numbers.flatMap((number) => [
    { kind: "overlay", addr: `10.1.${window}.${number}:80` },
    { kind: "node", addr: `10.2.${window}.${number}:80` },
  ]);
}

export type ClientsOptions = {
  readonly tier: NamespaceTier;
  readonly count: number;
  readonly seed: number;
  /** After this time the clients keep using the registers of the last window. */
  readonly durationMs: number;
};

export class Clients {
  readonly history: HistoryOperation[] = [];
  /** Nodes of cluster `growing` whose addition was acknowledged. */
  readonly addedNodes = new Set<string>();
  /** Number of failed calls by operation and error code. */
  readonly failures = new Map<string, number>();
  acknowledgedWrites = 0;
  /** The longest interval between two acknowledged writes, in milliseconds since the start. */
  longestGap = { fromMs: 0, toMs: 0 };
  readonly #options: ClientsOptions;
  readonly #startedAtMs = performance.now();
  readonly #running: readonly Promise<void>[];
  #lastWriteMs = 0;
  #isStopped = false;

  constructor(options: ClientsOptions) {
    this.#options = options;
    for (let window = 0; window <= windowOf(options.durationMs); window++) {
      for (const register of registersOf(window)) this.#recordInitialValue(register);
    }
    this.#running = Array.from({ length: options.count }, (_, at) => this.#run(at));
  }

  get nowMs(): number {
    return performance.now() - this.#startedAtMs;
  }

  /** Resolves when every operation in flight has completed or timed out. */
  async end(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#running);
  }

  async #run(at: number): Promise<void> {
    const { tier, seed } = this.#options;
    const random = seededRandom(seed * 1000 + at);
    const ids = tier.members.map(({ id }) => id);
    let connection: TierClient | null = null;
    for (let number = 1; !this.#isStopped; number++) {
      const first = Math.floor(random() * ids.length);
      connection ??= tier.client([...ids.slice(first), ...ids.slice(0, first)]);
      const isReusable = await this.#operate(connection.control, `client${at + 1}`, number, random);
      // Like a new duckctl invocation: open a new connection and try the coordinators in another order.
      if (!isReusable || random() < 0.05) {
        connection.close();
        connection = null;
      }
      await delay(random() * 2 * THINK_MS);
    }
    connection?.close();
  }

  /** Runs one random operation. Returns whether the connection should be reused. */
  #operate(control: ControlClient, client: string, number: number, random: Random): Promise<boolean> {
    const value = `${client}.${number}`;
    const chance = random();
    if (chance < 0.08) return this.#addUniqueNode(control, client, number);
    // While the small disk is full, write more, so that its member runs out of preallocated log segments.
    if (chance < (this.#options.tier.smallDisk.isFull ? 0.5 : 0.1)) return this.#writeBulk(control);
    const window = windowOf(Math.min(this.nowMs, this.#options.durationMs));
    const registers = registersOf(window);
    const register = registers[Math.floor(random() * registers.length)] as Register;
    const call = { timeoutMs: CALL_TIMEOUT_MS };
    const node = { cluster: register.kind, addr: register.addr };
    const begin = { client, register, invokeMs: this.nowMs };
    if (chance < 0.45) {
      return this.#record({ ...begin, action: { op: "read", value: null } }, async () => {
        const { nodes } = await control.listNodes(node, call);
        if (register.kind === "overlay") return nodes[0]?.overlayReason ?? "";
        const comment = nodes[0]?.attributes?.["comment"];
        return typeof comment === "string" ? comment : "";
      });
    }
    if (register.kind === "overlay") {
      const isEnd = chance < 0.6;
      return this.#record({ ...begin, action: { op: "write", value: isEnd ? "" : value } }, async () => {
        const intent = isEnd ? "enable" : "maintenance";
        await control.setNodeIntent({ node, intent, reason: isEnd ? "" : value }, call);
        return null;
      });
    }
    if (chance < 0.7) {
      return this.#record({ ...begin, action: { op: "write", value: "" } }, async () => {
        await control.removeNode({ node }, call);
        return null;
      });
    }
    return this.#record({ ...begin, action: { op: "cas", value: ["", value] } }, async () => {
      await control.addNode({ node, attributes: { comment: value } }, call);
      return null;
    });
  }

  /** Records an operation and its outcome. `call` returns the value that was read, or null for a write. */
  async #record(
    begin: {
      readonly client: string;
      readonly register: Register;
      readonly invokeMs: number;
      readonly action: HistoryAction;
    },
    call: () => Promise<string | null>,
  ): Promise<boolean> {
    const { client, register, action, invokeMs } = begin;
    const key = keyOf(register);
    const note = (how: HistoryAction, outcome: HistoryOperation["outcome"]): void => {
      const return_ns = outcome === "unknown" ? null : Math.round(this.nowMs * 1e6);
      this.history.push({ client, key, ...how, invoke_ns: Math.round(invokeMs * 1e6), return_ns, outcome });
    };
    try {
      const read = await call();
      note(action.op === "read" ? { op: "read", value: read } : action, "ok");
      if (action.op !== "read") this.#countAcknowledged();
      return true;
    } catch (thrown) {
      const code = this.#countFailure(action.op, thrown);
      // NOT_FOUND is a successful read of the empty value: the node did not exist.
      if (register.kind === "node" && code === "NOT_FOUND") note({ op: "read", value: "" }, "ok");
      else note(action, hadNoEffect(thrown) ? "fail" : "unknown");
      return code === "NOT_FOUND" || code === "CONFLICT";
    }
  }

  async #addUniqueNode(control: ControlClient, client: string, number: number): Promise<boolean> {
    const addr = `${client}-${number}.example:80`;
    try {
      await control.addNode({ node: { cluster: "growing", addr } }, { timeoutMs: CALL_TIMEOUT_MS });
      this.addedNodes.add(addr);
      this.#countAcknowledged();
      return true;
    } catch (thrown) {
      this.#countFailure("grow", thrown);
      return false;
    }
  }

  /** Grows the log by adding a large comment to the configuration and removing it again. */
  async #writeBulk(control: ControlClient): Promise<boolean> {
    try {
      const { yaml } = await control.getConfig({}, { timeoutMs: CALL_TIMEOUT_MS });
      const bare = yaml.replace(/^# bulk .*\n/gm, "");
      await control.applyConfig({ yaml: bare + BULK }, { timeoutMs: CALL_TIMEOUT_MS });
      await control.applyConfig({ yaml: bare }, { timeoutMs: CALL_TIMEOUT_MS });
      this.#countAcknowledged();
      return true;
    } catch (thrown) {
      this.#countFailure("bulk", thrown);
      return false;
    }
  }

  #countAcknowledged(): void {
    const { nowMs } = this;
    this.acknowledgedWrites++;
    const { fromMs, toMs } = this.longestGap;
    if (nowMs - this.#lastWriteMs > toMs - fromMs) {
      this.longestGap = { fromMs: this.#lastWriteMs, toMs: nowMs };
    }
    this.#lastWriteMs = nowMs;
  }

  /** Counts the failure and returns its code. @throws the error itself if it indicates a bug in this test. */
  #countFailure(what: string, thrown: unknown): string {
    if (!(thrown instanceof ClusterduckError) || thrown.code === "INVALID_ARGUMENT") throw thrown;
    const key = `${what} ${thrown.code}`;
    this.failures.set(key, (this.failures.get(key) ?? 0) + 1);
    return thrown.code;
  }

  #recordInitialValue(register: Register): void {
    const key = keyOf(register);
    this.history.push({
      client: "setup",
      key,
      op: "write",
      value: "",
      invoke_ns: -2,
      return_ns: -1,
      outcome: "ok",
    });
  }
}

function keyOf({ kind, addr }: Register): string {
  return `${kind} ${addr}`;
}

/** Whether the error guarantees that the request had no effect. */
function hadNoEffect(thrown: unknown): boolean {
  if (!(thrown instanceof ClusterduckError)) return false;
  if (isUnsent(thrown)) return true;
  // A leader whose disk filled up may already have replicated the entry.
  if (thrown.code === "DISK_FULL") return !/may take effect/.test(thrown.message);
  return ["CONFLICT", "NOT_FOUND", "NOT_LEADER", "OVERLOADED", "INVALID_ARGUMENT"].includes(thrown.code);
}
