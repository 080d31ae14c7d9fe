import type { MessageInitShape } from "@bufbuild/protobuf";
import { fromName, fromText, fromUint64, invalidMessage, toUint64 } from "../wire/values.js";
import { pickVariables } from "../system/inherited-environment.js";
import type {
  RunEnded,
  RunEndedSchema,
  RunOrder as WireOrder,
  RunOrderSchema,
  RunStart as WireStart,
  RunStartSchema,
} from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { OUTPUT_TAIL_BYTES } from "./actions/action.js";
import type { ActionOutcome } from "./actions/action.js";

/* The messages between the leader and an agent about a trigger run on the agent's host. */

/** Identifies a run among the runs of its trigger on that host. */
export type RunStart = {
  /** The trigger's key, made of the names of the cluster and the trigger. */
  readonly trigger: string;
  /** The time of the log entry that started the run. Unix milliseconds. */
  readonly atMs: number;
  readonly index: number;
};

export type RunOrder = {
  readonly start: RunStart;
  /** Names from the agent's `agent.commands`, in the order to run them. */
  readonly commands: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly input: string;
};

export type RunEnd = { readonly start: RunStart; readonly outcome: ActionOutcome };

/** The variables that an agent accepts from an order. Others, such as LD_PRELOAD, could hijack its commands. */
const ALLOWED_VARIABLES = [
  "CLUSTER",
  "EVENT",
  "EVENT_INDEX",
  "HEADLINE",
  "RUN_ID",
  "TRIGGER",
  "NODE",
  "NODE_HOST",
  "NODE_PORT",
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

/** A rolling restart passes the node's attributes under this prefix. */
export const ATTRIBUTE_PREFIX = "NODE_ATTR_";

export function allowedVariablesOf(env: Readonly<Record<string, string>>): Record<string, string> {
  const attributes = Object.keys(env).filter(
    (name) => name.startsWith(ATTRIBUTE_PREFIX) && /^\w+$/.test(name),
  );
  return pickVariables(env, [...ALLOWED_VARIABLES, ...attributes]);
}

/** Negative if `one` started first. Time takes precedence, because indexes restart after the log is lost. */
export function compareStarts(one: RunStart, other: RunStart): number {
  return one.atMs - other.atMs || one.index - other.index;
}

export function encodeRunOrder({
  start,
  commands,
  env,
  input,
}: RunOrder): MessageInitShape<typeof RunOrderSchema> {
  return { start: encodeStart(start), commands: [...commands], environment: { ...env }, input };
}

/** @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
export function decodeRunOrder({ start, commands, environment, input }: WireOrder): RunOrder {
  return { start: decodeStart(start), commands, env: environment, input };
}

export function encodeRunEnd({ start, outcome }: RunEnd): MessageInitShape<typeof RunEndedSchema> {
  const { isSuccess, exitCode, signal, outputTail, error, position } = outcome;
  return {
    start: encodeStart(start),
    isSuccess,
    outputTail,
    error,
    ...(exitCode === null ? {} : { exitCode }),
    ...(position === undefined ? {} : { position }),
    signal: signal ?? "",
    isNotStarted: outcome.isNotStarted === true,
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
export function decodeRunEnd({ start, exitCode, signal, position, ...wire }: RunEnded): RunEnd {
  return {
    start: decodeStart(start),
    outcome: {
      isSuccess: wire.isSuccess,
      exitCode: exitCode ?? null,
      signal: signal === "" ? null : fromText(signal),
      outputTail: wire.outputTail.slice(-OUTPUT_TAIL_BYTES),
      error: fromText(wire.error),
      ...(wire.isNotStarted ? { isNotStarted: true } : {}),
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
