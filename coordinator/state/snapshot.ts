import { ClusterduckError, messageOf } from "../../common/errors.js";
import { counted } from "../../common/text/plural.js";
import { allows, assertKnown } from "./features.js";
import { asStored, migrateConfig, migrateRecord } from "./migrate.js";
import type { FeatureLevel, LeaderRecord, RunRecord, TriggerEventData } from "./model.js";
import { emptyState } from "./state.js";
import type { State } from "./state.js";

/*
 * A state as lines of JSON: one of what stands alone, then one per record, then the number of records.
 * Lines keep the pieces small, and a snapshot readable with everyday tools. Each is written and read by itself: what
 * could be written can be read, however long the whole is.
 */
const FORMAT = "clusterduck-state";
const VERSION = 1;
/** Encoded in one go: some milliseconds. Characters. */
const PIECE_SIZE = 256 * 1024;

const NEWLINE = 10;
const MAPS = [
  "nodes",
  "agents",
  "panics",
  "runs",
  "deliveries",
  "rollouts",
  "failovers",
  "incidents",
  "poolServers",
  "members",
  "joinTokens",
  "joinedAgents",
  "accessTokens",
  "revokedSessions",
  "requests",
  "conditions",
] as const;
const LISTS = ["formerConfigs", "events", "cuts", "audit", "refusals"] as const;

/** In pieces, so that the caller can let others run in between. */
export function* encodeState(state: State): Generator<Uint8Array> {
  const encoder = new TextEncoder();
  const { clusterId, index, term, atMs, joinSecret, featureLevel, leader, eventsLostTo } = state;
  const config = { ...state.config, value: asStored(state.config.value) };
  const own = { clusterId, index, term, atMs, config, joinSecret, featureLevel, leader, eventsLostTo };
  const head = { format: FORMAT, version: VERSION, ...own };
  yield encoder.encode(`${JSON.stringify(head)}\n`);
  let count = 0;
  let piece = "";
  for (const record of records(state)) {
    const line = `${JSON.stringify(record)}\n`;
    count++;
    if (piece !== "" && piece.length + line.length > PIECE_SIZE) {
      yield encoder.encode(piece);
      piece = "";
    }
    piece += line;
  }
  yield encoder.encode(piece);
  yield encoder.encode(`${JSON.stringify(["end", count])}\n`);
}

/** Reads a state as its pieces come. Both methods throw ClusterduckError VERSION_UNSUPPORTED or LOG_CORRUPT. */
export class StateDecoder {
  readonly #text = new TextDecoder("utf-8", { fatal: true });
  /** Of addresses, by their numbers. */
  readonly #lists: (readonly string[])[] = [];
  /** Of a line that has not ended yet. */
  readonly #begun: Uint8Array[] = [];
  #state: State | null = null;
  #count = 0;
  #isWhole = false;

  write(piece: Uint8Array): void {
    let at = 0;
    for (let end = piece.indexOf(NEWLINE); end !== -1; end = piece.indexOf(NEWLINE, at)) {
      const rest = piece.subarray(at, end);
      this.#takeLine(this.#begun.length === 0 ? rest : Buffer.concat([...this.#begun.splice(0), rest]));
      at = end + 1;
    }
    if (at < piece.length) this.#begun.push(piece.subarray(at));
  }

  end(): State {
    if (this.#state !== null && this.#isWhole) return this.#state;
    throw unreadable(new Error(`it is truncated after ${counted(this.#count, "record")}`));
  }

  #takeLine(line: Uint8Array): void {
    try {
      const value: unknown = JSON.parse(this.#text.decode(line));
      if (this.#state === null) this.#state = decodeHead(value as Head);
      else this.#takeRecord(this.#state, value as readonly [string, ...unknown[]]);
    } catch (thrown) {
      throw thrown instanceof ClusterduckError ? thrown : unreadable(thrown);
    }
  }

  #takeRecord(state: State, record: readonly [string, ...unknown[]]): void {
    this.#isWhole = record[0] === "end" && record[1] === this.#count;
    if (record[0] === "end") return;
    take(state, record, this.#lists);
    this.#count++;
  }
}

function unreadable(cause: unknown): ClusterduckError {
  return new ClusterduckError("LOG_CORRUPT", `Cannot read the state in the snapshot: ${messageOf(cause)}`, {
    cause,
    hint: "Use another snapshot: duck-coordinator snapshot restore FILE",
  });
}

type Head = Pick<State, "clusterId" | "index" | "term" | "atMs" | "config"> & {
  /** Absent in snapshots from before there were tiers. */
  readonly joinSecret?: string;
  /** Absent in snapshots from before there were levels. */
  readonly featureLevel?: FeatureLevel;
  /** Absent in snapshots from before leaders told. */
  readonly leader?: LeaderRecord | null;
  /** Absent in snapshots from before events were bounded by what they hold. */
  readonly eventsLostTo?: number;
  readonly format: unknown;
  readonly version: unknown;
};

function decodeHead(head: Head): State {
  if (head.format !== FORMAT)
    throw new Error(`its format is ${JSON.stringify(head.format)}, not "${FORMAT}"`);
  if (head.version !== VERSION) {
    throw new ClusterduckError(
      "VERSION_UNSUPPORTED",
      `Cannot read the state in the snapshot: it has format version ${JSON.stringify(head.version)}, but this program supports version ${VERSION}`,
      { hint: "A newer version of clusterduck wrote this data. Upgrade this coordinator to that version" },
    );
  }
  const empty = emptyState();
  const { clusterId, index, term, atMs } = head;
  const { joinSecret = empty.joinSecret, featureLevel = empty.featureLevel, leader = null } = head;
  const { eventsLostTo = 0 } = head;
  assertKnown(featureLevel);
  const config = { ...head.config, value: migrateConfig(head.config.value) };
  return { ...empty, clusterId, index, term, atMs, config, joinSecret, featureLevel, leader, eventsLostTo };
}

/** A run as it is written: instead of lists of addresses may stand their numbers. */
type WrittenRun = Omit<RunRecord, "event"> & {
  readonly event: Omit<TriggerEventData, "activeAddrs" | "allAddrs"> & {
    readonly activeAddrs: readonly string[] | number;
    readonly allAddrs: readonly string[] | number;
  };
};

/**
 * When thousands of nodes change at once there are thousands of runs, and each names all nodes of its cluster: every list is
 * written once, before the first run that has it.
 */
function* runRecords(state: State): Generator<readonly unknown[]> {
  const numbers = new Map<readonly string[], number>();
  for (const [id, run] of state.runs) {
    if (run.event.allAddrs.length === 0 || !allows(state, "boundedRuns")) {
      yield ["runs", id, run];
      continue;
    }
    const { activeAddrs, allAddrs } = run.event;
    for (const list of [activeAddrs, allAddrs]) {
      if (numbers.has(list)) continue;
      yield [ADDRS, numbers.size, list];
      numbers.set(list, numbers.size);
    }
    const event = { ...run.event, activeAddrs: numbers.get(activeAddrs), allAddrs: numbers.get(allAddrs) };
    yield ["runs", id, { ...run, event }];
  }
}

const ADDRS = "addrs";

function wholeRun(run: WrittenRun, lists: readonly (readonly string[])[]): RunRecord {
  const listOf = (addrs: readonly string[] | number): readonly string[] =>
    typeof addrs === "number" ? (lists[addrs] ?? []) : addrs;
  const { activeAddrs, allAddrs } = run.event;
  return { ...run, event: { ...run.event, activeAddrs: listOf(activeAddrs), allAddrs: listOf(allAddrs) } };
}

function* records(state: State): Generator<readonly unknown[]> {
  for (const name of MAPS) {
    if (name === "runs") yield* runRecords(state);
    else if (name === "rollouts")
      for (const [key, rollout] of state.rollouts)
        yield [name, key, { ...rollout, before: asStored(rollout.before) }];
    else for (const [key, value] of state[name]) yield [name, key, value];
  }
  for (const name of LISTS) for (const value of state[name]) yield [name, value];
}

/** `lists`: of addresses, by their numbers. */
function take(state: State, record: readonly [string, ...unknown[]], lists: (readonly string[])[]): void {
  const [name, first, second] = record;
  if (name === ADDRS) {
    lists.push(second as readonly string[]);
    return;
  }
  if (name === "runs") {
    state.runs.set(String(first), migrateRecord(name, wholeRun(second as WrittenRun, lists)) as RunRecord);
    return;
  }
  const map = MAPS.find((each) => each === name);
  const list = LISTS.find((each) => each === name);
  if (map !== undefined && typeof first === "string") {
    (state[map] as Map<string, unknown>).set(first, migrateRecord(map, second));
  } else if (list !== undefined) {
    (state[list] as unknown[]).push(migrateRecord(list, first));
  } else {
    throw new ClusterduckError(
      "VERSION_UNSUPPORTED",
      `Cannot read the state in the snapshot: record type ${JSON.stringify(name)} is unknown`,
      { hint: "A newer version of clusterduck wrote this data. Upgrade this coordinator to that version" },
    );
  }
}
