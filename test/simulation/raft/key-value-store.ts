import type { RaftEntry } from "../../../coordinator/log/raft/entry.js";
import type { HistoryValue } from "../../support/linearizability/history.js";

/** A command in the log. `client` and `sequence` identify retries. */
export type KeyValueCommand = {
  readonly client: string;
  readonly sequence: number;
  readonly key: string;
} & (
  | { readonly op: "write" | "append"; readonly value: string }
  | { readonly op: "cas"; readonly value: readonly [string | null, string] }
);

/** False if a compare-and-set found a different value. */
export type KeyValueResult = boolean;

type Session = { readonly sequence: number; readonly result: KeyValueResult };
type Content = { values: Record<string, HistoryValue>; sessions: Record<string, Session> };

/** A replicated state machine of registers and lists. It applies a retried command only once. */
export class KeyValueStore {
  #content: Content = { values: {}, sessions: {} };
  appliedIndex = 0;

  apply(entry: RaftEntry): KeyValueResult {
    this.appliedIndex = entry.index;
    if (entry.kind !== "command") return true;
    const command = decodeKeyValueCommand(entry.payload);
    const session = this.#content.sessions[command.client];
    if (session !== undefined && session.sequence >= command.sequence) return session.result;
    const result = this.#run(command);
    this.#content.sessions[command.client] = { sequence: command.sequence, result };
    return result;
  }

  read(key: string): HistoryValue {
    return this.#content.values[key] ?? null;
  }

  save(): Uint8Array {
    return new TextEncoder().encode(JSON.stringify({ index: this.appliedIndex, ...this.#content }));
  }

  restore(data: Uint8Array): void {
    const { index, values, sessions } = JSON.parse(new TextDecoder().decode(data)) as Content & {
      index: number;
    };
    this.#content = { values, sessions };
    this.appliedIndex = index;
  }

  /** A canonical form of the content, for comparing members. */
  digest(): string {
    const sorted = (map: object): unknown => Object.entries(map).sort(([a], [b]) => (a < b ? -1 : 1));
    return JSON.stringify([sorted(this.#content.values), sorted(this.#content.sessions)]);
  }

  #run(command: KeyValueCommand): KeyValueResult {
    const { values } = this.#content;
    const before = values[command.key] ?? null;
    switch (command.op) {
      case "write":
        values[command.key] = command.value;
        return true;
      case "append":
        values[command.key] = [
          ...(Array.isArray(before) ? (before as readonly string[]) : []),
          command.value,
        ];
        return true;
      case "cas":
        if (before !== command.value[0]) return false;
        values[command.key] = command.value[1];
        return true;
    }
  }
}

export function encodeKeyValueCommand(command: KeyValueCommand): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(command));
}

export function decodeKeyValueCommand(payload: Uint8Array): KeyValueCommand {
  return JSON.parse(new TextDecoder().decode(payload)) as KeyValueCommand;
}
