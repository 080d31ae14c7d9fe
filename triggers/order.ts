import type { MessageInitShape } from "@bufbuild/protobuf";
import { fromName, fromText, fromUint64, invalidMessage, toUint64 } from "../common/wire/values.js";
import type {
  RunEnded,
  RunEndedSchema,
  RunOrder as WireOrder,
  RunOrderSchema,
  RunStart as WireStart,
  RunStartSchema,
} from "../proto/gen/clusterduck/v1/agent_pb.js";
import { OUTPUT_TAIL_BYTES } from "./actions/action.js";
import type { ActionOutcome } from "./actions/action.js";

/* What the leader and an agent say to each other about a trigger's run on the agent's host. */

/** Tells a run from all others of its trigger there. */
export type RunStart = {
  /** Cluster and trigger. */
  readonly trigger: string;
  /** Of the log entry that began it, Unix milliseconds. */
  readonly atMs: number;
  readonly index: number;
};

export type RunOrder = {
  readonly start: RunStart;
  /** By their names in the agent's own configuration, in order. */
  readonly commands: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly input: string;
};

export type RunEnd = { readonly start: RunStart; readonly outcome: ActionOutcome };

/**
 * What of an order's environment an agent passes on. Any other name could make its commands do something else: think of
 * LD_PRELOAD.
 */
const TOLD = [
  "CLUSTER",
  "EVENT",
  "EVENT_INDEX",
  "HEADLINE",
  "RUN_ID",
  "TRIGGER",
  "NODE",
  "NODE_FROM",
  "NODE_STATE",
  "NODE_CAUSE",
  "INCIDENT",
  "INCIDENT_PHASE",
  "INCIDENT_TEXT",
  "FAILOVER_TEXT",
  "nodes_active_addrs",
  "nodes_active_count",
  "nodes_addrs",
  "nodes_count",
] as const;

export function toldVariables(env: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(
    TOLD.flatMap((name) => (env[name] === undefined ? [] : [[name, env[name]] as const])),
  );
}

/** Negative when `one` began before `other`. A log that was lost numbers its entries anew, so time comes first. */
export function compareStarts(one: RunStart, other: RunStart): number {
  return one.atMs - other.atMs || one.index - other.index;
}

export function encodeOrder({
  start,
  commands,
  env,
  input,
}: RunOrder): MessageInitShape<typeof RunOrderSchema> {
  return { start: encodeStart(start), commands: [...commands], environment: { ...env }, input };
}

/** @throws ClusterduckError INVALID_ARGUMENT for what no coordinator of ours sends. */
export function decodeOrder({ start, commands, environment, input }: WireOrder): RunOrder {
  return { start: decodeStart(start), commands, env: environment, input };
}

export function encodeEnd({ start, outcome }: RunEnd): MessageInitShape<typeof RunEndedSchema> {
  const { isSuccess, exitCode, signal, outputTail, error, position } = outcome;
  return {
    start: encodeStart(start),
    isSuccess,
    outputTail,
    error,
    ...(exitCode === null ? {} : { exitCode }),
    ...(position === undefined ? {} : { position }),
    signal: signal ?? "",
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT for what no agent of ours sends. */
export function decodeEnd({ start, exitCode, signal, position, ...said }: RunEnded): RunEnd {
  return {
    start: decodeStart(start),
    outcome: {
      isSuccess: said.isSuccess,
      exitCode: exitCode ?? null,
      signal: signal === "" ? null : fromText(signal),
      outputTail: said.outputTail.slice(-OUTPUT_TAIL_BYTES),
      error: fromText(said.error),
      ...(position === undefined ? {} : { position }),
    },
  };
}

function encodeStart({ trigger, atMs, index }: RunStart): MessageInitShape<typeof RunStartSchema> {
  return { trigger, atMs: toUint64(atMs), index: toUint64(index) };
}

function decodeStart(start: WireStart | undefined): RunStart {
  if (start === undefined) throw invalidMessage("a run has no start time");
  return {
    trigger: fromName(start.trigger, "a run's trigger"),
    atMs: fromUint64(start.atMs, "the time of a run"),
    index: fromUint64(start.index, "the log index of a run"),
  };
}
