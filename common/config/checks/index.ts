import * as z from "zod";
import type { ProxyProtocol } from "../../net/proxy-header.js";
import type { JsonObject } from "../json.js";
import { Codec, printOptions } from "../schema/codec.js";
import type { ModelOf } from "../schema/codec.js";
import { defaulted, loadKeys, optional, optionalOr, printKeys, shapeOf } from "../schema/keys.js";
import { TIMER, duration, name, timer } from "../schema/values.js";
import { basicOptions } from "./basic.js";
import { execOptions } from "./exec.js";
import { grpcOptions } from "./grpc.js";
import { httpOptions } from "./http.js";
import { infoOptions } from "./info.js";
import { moduleOptions } from "./module.js";
import { tcpOptions } from "./tcp.js";
import { websocketOptions } from "./websocket.js";

const interval = duration({ ...TIMER, minMs: 10 });
const streak = z.int().min(1).max(1000);

const commonKeys = {
  name: optional("name", name).describe(
    "Unique name in the cluster. Default: the type, numbered if it repeats",
  ),
  everyMs: optionalOr("every", interval, 1_000)
    .showDefault()
    .describe(
      "Interval between checks, with ±10% jitter. Raise it if the check is expensive for the service",
    ),
  interval: optional("interval", interval).describe("Alias of `every`"),
  /** Present only if shorter than `everyMs`. */
  failingEveryMs: optional("interval_after_fail", interval).describe(
    "Interval while the check fails, to detect a recovery sooner. Ignored unless shorter than `every`",
  ),
  timeoutMs: defaulted("timeout", timer, "1s").describe(
    "A slower check fails. Raise it if the service is slow even when healthy",
  ),
  fall: defaulted("fall", streak, 3).describe(
    "Consecutive failures before the node's state changes. Raise it if the service drops occasional requests",
  ),
  rise: defaulted("rise", streak, 2).describe(
    "Consecutive passes before the node is healthy. Raise it if the service flaps while it recovers",
  ),
};
const common = shapeOf(commonKeys);

/** The schema of each check type. `safeExtend` keeps the refinements that compare several options. */
export const CHECK_SCHEMAS = {
  basic: basicOptions.safeExtend({ type: z.literal("basic").describe("Send Redis commands"), ...common }),
  info: infoOptions.safeExtend({
    type: z.literal("info").describe("Check a Redis server's role, replication and limits"),
    ...common,
  }),
  http: httpOptions.safeExtend({ type: z.literal("http").describe("Send an HTTP request"), ...common }),
  websocket: websocketOptions.safeExtend({
    type: z.literal("websocket").describe("Exchange WebSocket messages"),
    ...common,
  }),
  tcp: tcpOptions.safeExtend({
    type: z.literal("tcp").describe("Connect, and optionally exchange data"),
    ...common,
  }),
  grpc: grpcOptions.safeExtend({
    type: z.literal("grpc").describe("Call the gRPC health service"),
    ...common,
  }),
  exec: execOptions.safeExtend({ type: z.literal("exec").describe("Run a program"), ...common }),
  module: moduleOptions.safeExtend({
    type: z.literal("module").describe("Run a JavaScript module"),
    ...common,
  }),
};

export type CheckType = keyof typeof CHECK_SCHEMAS;
type CheckSchema = (typeof CHECK_SCHEMAS)[CheckType];
const schemas = Object.values(CHECK_SCHEMAS) as [CheckSchema, ...CheckSchema[]];

const anyCheck = z.discriminatedUnion("type", schemas).transform((value, context) => {
  const message = "is an alias of every: remove one of them";
  if (value.every !== undefined && value.interval !== undefined)
    context.addIssue({ code: "custom", path: ["interval"], message });
  return value;
});

/** One entry of `health_checks`. */
export const check = new Codec(
  anyCheck,
  ({ type, interval, ...value }, place) => {
    const { failingEveryMs, ...fields } = loadKeys(
      commonKeys,
      { ...value, every: value.every ?? interval },
      place,
    );
    const options = Object.entries(value).filter(([key, option]) => !(key in common) && option !== undefined);
    return {
      type,
      /** Type-specific options by their YAML names, already validated by that type's schema. */
      options: Object.fromEntries<unknown>(options) as JsonObject,
      ...fields,
      // A longer interval for a failing check would only delay detecting its recovery.
      ...(failingEveryMs !== undefined && failingEveryMs < fields.everyMs && { failingEveryMs }),
    };
  },
  ({ type, options, ...fields }) => ({
    type,
    ...printOptions(CHECK_SCHEMAS[type].shape, options),
    ...printKeys(commonKeys, fields),
  }),
);

export type CheckConfig = Omit<ModelOf<typeof check>, "name" | "interval"> & {
  /** Unique in the cluster: the configured `name`, or else the type, numbered if it repeats. */
  readonly id: string;
  /** Only in the checks of one node: its traffic has this header. Not an option, which older agents would reject. */
  readonly trafficProxyProtocol?: ProxyProtocol;
};
