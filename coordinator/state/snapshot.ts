import { ClusterduckError, causedBy } from "../../common/errors.js";
import { counted } from "../../common/text/plural.js";
import { newerDataError } from "./codec.js";
import { allows, assertLevelSupported } from "./features.js";
import { asStored, migrateConfig, migrateRecord } from "./migrations/migrate.js";
import type { RunRecord, StateView } from "./model.js";
import type { TriggerEventData } from "./triggers/model.js";
import { emptyState } from "./state.js";
import type { State } from "./state.js";

/*
 * The snapshot format is JSON Lines: a header with the single-valued fields, one line per record, and a trailer with
 * the record count. Each line is encoded and parsed separately, so a snapshot may exceed the maximum string length.
 * Standard tools can read it.
 */
const FORMAT = "clusterduck-state";
const VERSION = 1;
/** In characters. Encoding one chunk takes a few milliseconds. */
const CHUNK_SIZE = 256 * 1024;

const NEWLINE = 10;
/** The collections of the state, in the order in which a snapshot holds them. */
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
  "nodeAvailability",
  "clusterAvailability",
  "restarts",
  "sentAlerts",
] as const;
const LISTS = ["formerConfigs", "events", "cuts", "audit", "refusals", "dataGaps", "predictions"] as const;

/** Copies the state. Records are immutable, so only the collections are copied. The copied maps have no indexes. */
export function copyOf(state: StateView): StateView {
  const maps = MAPS.map((name) => [name, new Map<string, unknown>(state[name])] as const);
  const lists = LISTS.map((name) => [name, [...state[name]]] as const);
  return { ...state, ...Object.fromEntries(maps), ...Object.fromEntries(lists) };
}

/** Encodes a snapshot in chunks, so that the caller can return to the event loop between them. */
export function* encodeState(state: StateView): Generator<Uint8Array> {
  const encoder = new TextEncoder();
  const { clusterId, index, term, atMs, joinSecret, featureLevel, leader, eventsLostTo } = state;
  const config = { ...state.config, value: asStored(state.config.value) };
  const fields = { clusterId, index, term, atMs, config, joinSecret, featureLevel, leader, eventsLostTo };
  const header = { format: FORMAT, version: VERSION, ...fields };
  yield encoder.encode(`${JSON.stringify(header)}\n`);
  let count = 0;
  let chunk = "";
  for (const record of records(state)) {
    const line = `${JSON.stringify(record)}\n`;
    count++;
    if (chunk !== "" && chunk.length + line.length > CHUNK_SIZE) {
      yield encoder.encode(chunk);
      chunk = "";
    }
    chunk += line;
  }
  yield encoder.encode(chunk);
  yield encoder.encode(`${JSON.stringify(["end", count])}\n`);
}

/** Decodes a snapshot chunk by chunk. Both methods throw ClusterduckError VERSION_UNSUPPORTED or LOG_CORRUPT. */
export class StateDecoder {
  readonly #decoder = new TextDecoder("utf-8", { fatal: true });
  /** The address lists that runs refer to by number. */
  readonly #addrLists: (readonly string[])[] = [];
  readonly #partial: Uint8Array[] = [];
  #state: State | null = null;
  #count = 0;
  #isComplete = false;

  write(chunk: Uint8Array): void {
    let at = 0;
    for (let end = chunk.indexOf(NEWLINE); end !== -1; end = chunk.indexOf(NEWLINE, at)) {
      const rest = chunk.subarray(at, end);
      this.#readLine(this.#partial.length === 0 ? rest : Buffer.concat([...this.#partial.splice(0), rest]));
      at = end + 1;
    }
    if (at < chunk.length) this.#partial.push(chunk.subarray(at));
  }

  end(): State {
    if (this.#state !== null && this.#isComplete) return this.#state;
    throw unreadable(new Error(`it is truncated after ${counted(this.#count, "record")}`));
  }

  #readLine(line: Uint8Array): void {
    try {
      const value: unknown = JSON.parse(this.#decoder.decode(line));
      if (this.#state === null) this.#state = decodeHeader(value as Header);
      else this.#readRecord(this.#state, value as readonly [string, ...unknown[]]);
    } catch (thrown) {
      throw thrown instanceof ClusterduckError ? thrown : unreadable(thrown);
    }
  }

  #readRecord(state: State, record: readonly [string, ...unknown[]]): void {
    this.#isComplete = record[0] === "end" && record[1] === this.#count;
    if (record[0] === "end") return;
    loadRecord(state, record, this.#addrLists);
    this.#count++;
  }
}

function unreadable(cause: unknown): ClusterduckError {
  const hint = "Use another snapshot: duck-coordinator snapshot restore FILE";
  return causedBy(cause, "LOG_CORRUPT", "Cannot read the state in the snapshot", hint);
}

function unsupported(problem: string): ClusterduckError {
  return newerDataError(`Cannot read the state in the snapshot: ${problem}`);
}

type Header = Pick<State, "clusterId" | "index" | "term" | "atMs" | "config"> &
  // These are absent in snapshots from older versions.
  Partial<Pick<State, "joinSecret" | "featureLevel" | "leader" | "eventsLostTo">> & {
    readonly format: unknown;
    readonly version: unknown;
  };

function decodeHeader(header: Header): State {
  if (header.format !== FORMAT)
    throw new Error(`its format is ${JSON.stringify(header.format)}, not "${FORMAT}"`);
  if (header.version !== VERSION) {
    throw unsupported(
      `it has format version ${JSON.stringify(header.version)}, but this program supports version ${VERSION}`,
    );
  }
  const empty = emptyState();
  const { clusterId, index, term, atMs } = header;
  const { joinSecret = empty.joinSecret, featureLevel = empty.featureLevel, leader = null } = header;
  const { eventsLostTo = 0 } = header;
  assertLevelSupported(featureLevel);
  const config = { ...header.config, value: migrateConfig(header.config.value) };
  return { ...empty, clusterId, index, term, atMs, config, joinSecret, featureLevel, leader, eventsLostTo };
}

/** A run as stored in a snapshot, where an address list may be replaced by its number. */
type StoredRun = Omit<RunRecord, "event"> & {
  readonly event: Omit<TriggerEventData, "activeAddrs" | "allAddrs"> & {
    readonly activeAddrs: readonly string[] | number;
    readonly allAddrs: readonly string[] | number;
  };
};

/** Writes each shared address list only once: a mass failure creates thousands of runs that list all nodes. */
function* runRecords(state: StateView): Generator<readonly unknown[]> {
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

function expandRun(run: StoredRun, lists: readonly (readonly string[])[]): RunRecord {
  const listOf = (addrs: readonly string[] | number): readonly string[] =>
    typeof addrs === "number" ? (lists[addrs] ?? []) : addrs;
  const { activeAddrs, allAddrs } = run.event;
  return { ...run, event: { ...run.event, activeAddrs: listOf(activeAddrs), allAddrs: listOf(allAddrs) } };
}

function* records(state: StateView): Generator<readonly unknown[]> {
  for (const name of MAPS) {
    if (name === "runs") yield* runRecords(state);
    else if (name === "rollouts")
      for (const [key, rollout] of state.rollouts)
        yield [name, key, { ...rollout, before: asStored(rollout.before) }];
    else for (const [key, value] of state[name]) yield [name, key, value];
  }
  for (const name of LISTS) for (const value of state[name]) yield [name, value];
}

function loadRecord(
  state: State,
  record: readonly [string, ...unknown[]],
  lists: (readonly string[])[],
): void {
  const [name, first, second] = record;
  const map = MAPS.find((each) => each === name);
  const list = LISTS.find((each) => each === name);
  if (name === ADDRS) {
    lists.push(second as readonly string[]);
  } else if (name === "runs") {
    state.runs.set(String(first), migrateRecord(name, expandRun(second as StoredRun, lists)) as RunRecord);
  } else if (map !== undefined && typeof first === "string") {
    (state[map] as Map<string, unknown>).set(first, migrateRecord(map, second));
  } else if (list !== undefined) {
    (state[list] as unknown[]).push(migrateRecord(list, first));
  } else {
    throw unsupported(`record type ${JSON.stringify(name)} is unknown`);
  }
}
