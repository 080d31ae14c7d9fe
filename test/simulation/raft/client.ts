import type { Random } from "../../../common/async/random.js";
import type { HistoryAction, HistoryOperation, HistoryValue } from "../../support/linearizability/history.js";
import type { EventQueue } from "../health/timeline.js";
import type { KeyValueCommand, KeyValueResult } from "./key-value-store.js";

/** The outcome of one attempt. `refused` and `lost` guarantee that the command never takes effect. */
export type AttemptOutcome<T> =
  | { readonly kind: "done"; readonly value: T }
  | { readonly kind: "refused" | "lost" | "unknown"; readonly leaderId: string | null };

/** The Raft group as its clients see it. A request may never get a response. */
export interface KeyValueService {
  readonly memberIds: () => readonly string[];
  submit(
    memberId: string,
    command: KeyValueCommand,
    respond: (attempt: AttemptOutcome<KeyValueResult>) => void,
  ): void;
  read(memberId: string, key: string, respond: (attempt: AttemptOutcome<HistoryValue>) => void): void;
}

export type KeyValueClientOptions = {
  readonly id: string;
  readonly timeline: Pick<EventQueue, "nowMs" | "in">;
  readonly random: Random;
  readonly service: KeyValueService;
  readonly history: HistoryOperation[];
  readonly keys: readonly string[];
  readonly thinkMs: number;
  /** The timeouts of one attempt, and of an operation with all its retries. */
  readonly attemptMs: number;
  readonly operationMs: number;
};

const RETRY_MS = 5;

/**
 * A client that runs one operation at a time, and retries it with the same sequence number until it gets a response or
 * times out. Keys that begin with "l" are lists.
 */
export class KeyValueClient {
  /** The number of acknowledged operations. */
  acknowledged = 0;
  readonly #options: KeyValueClientOptions;
  #sequence = 0;
  #values = 0;
  #target: string | null = null;
  #isStopped = false;
  #giveUp: (() => void) | null = null;

  constructor(options: KeyValueClientOptions) {
    this.#options = options;
  }

  start(): void {
    this.#think();
  }

  /** Starts no further operations. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Ends the history. An operation in flight is recorded as `unknown` if it may have taken effect. */
  end(): void {
    this.stop();
    this.#giveUp?.();
  }

  #think(): void {
    const { timeline, random, thinkMs } = this.#options;
    timeline.in(random() * 2 * thinkMs, () => {
      if (!this.#isStopped) this.#begin(this.#choose());
    });
  }

  #choose(): { readonly key: string; readonly action: HistoryAction } {
    const { random, keys, id, history } = this.#options;
    const key = keys[Math.floor(random() * keys.length)] ?? "";
    const chance = random();
    if (chance < 0.4) return { key, action: { op: "read", value: null } };
    const value = `${id}.${++this.#values}`;
    if (key.startsWith("l")) return { key, action: { op: "append", value } };
    if (chance < 0.85) return { key, action: { op: "write", value } };
    const seen = history.findLast((each) => each.key === key && each.op !== "cas")?.value ?? null;
    return { key, action: { op: "cas", value: [typeof seen === "string" ? seen : null, value] } };
  }

  #begin({ key, action }: { readonly key: string; readonly action: HistoryAction }): void {
    const { timeline, history, id, attemptMs, operationMs } = this.#options;
    const startedAtMs = timeline.nowMs;
    const sequence = ++this.#sequence;
    let mayHaveHappened = false;
    let currentAttempt = 0;
    const end = (outcome: HistoryOperation["outcome"], value: unknown = action.value): void => {
      currentAttempt = -1;
      this.#giveUp = null;
      if (outcome === "ok") this.acknowledged++;
      history.push({
        client: id,
        key,
        ...action,
        value,
        invoke_ns: Math.round(startedAtMs * 1e6),
        return_ns: outcome === "unknown" ? null : Math.round(timeline.nowMs * 1e6),
        outcome,
      } as HistoryOperation);
      this.#think();
    };
    const attempt = (): void => {
      if (currentAttempt < 0) return;
      if (timeline.nowMs - startedAtMs > operationMs || this.#isStopped) {
        end(mayHaveHappened ? "unknown" : "fail");
        return;
      }
      const number = ++currentAttempt;
      const memberId = this.#pick();
      const isCurrent = (): boolean => currentAttempt === number;
      const retry = (delayMs: number): void => timeline.in(delayMs, () => isCurrent() && attempt());
      const respond = (result: AttemptOutcome<KeyValueResult | HistoryValue>): void => {
        if (currentAttempt < 0) return;
        if (result.kind === "done") {
          // Retries are deduplicated, so a failed compare-and-set means that no attempt took effect.
          if (action.op === "cas" && result.value === false) end("fail");
          else end("ok", action.op === "read" ? result.value : action.value);
          return;
        }
        if (result.kind !== "unknown") undecided--;
        if (!isCurrent()) return;
        this.#target = result.leaderId === memberId ? null : result.leaderId;
        mayHaveHappened = undecided > 0;
        retry(RETRY_MS);
      };
      undecided++;
      mayHaveHappened = true;
      this.#send(memberId, key, action, sequence, respond);
      timeline.in(attemptMs, () => {
        if (!isCurrent()) return;
        this.#target = null;
        attempt();
      });
    };
    let undecided = 0;
    this.#giveUp = () => end(mayHaveHappened ? "unknown" : "fail");
    attempt();
  }

  #send(
    memberId: string,
    key: string,
    action: HistoryAction,
    sequence: number,
    respond: (attempt: AttemptOutcome<KeyValueResult | HistoryValue>) => void,
  ): void {
    const { service, id: client } = this.#options;
    if (action.op === "read") service.read(memberId, key, respond);
    else service.submit(memberId, { client, sequence, key, ...action }, respond);
  }

  #pick(): string {
    const { service, random } = this.#options;
    const ids = service.memberIds();
    if (this.#target !== null && ids.includes(this.#target) && random() < 0.8) return this.#target;
    return ids[Math.floor(random() * ids.length)] ?? "";
  }
}
