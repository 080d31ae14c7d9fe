import * as z from "zod";
import { CONFIG_DEFAULTS } from "../defaults.js";
import type { JsonObject, JsonValue } from "../json.js";
import { TIMER, duration, durationOr, name } from "../schema/values.js";
import { basicOptions } from "./basic.js";
import { execOptions } from "./exec.js";
import { grpcOptions } from "./grpc.js";
import { httpOptions } from "./http.js";
import { infoOptions } from "./info.js";
import { moduleOptions } from "./module.js";
import { tcpOptions } from "./tcp.js";
import { websocketOptions } from "./websocket.js";

export type CheckType = "basic" | "info" | "http" | "websocket" | "tcp" | "grpc" | "exec" | "module";

export type CheckConfig = {
  /** Unique in the cluster: the configured `name`, or else the type, numbered if it repeats. */
  readonly id: string;
  readonly type: CheckType;
  /** Type-specific options, already validated by that type's schema (`checks/index.ts`). */
  readonly options: JsonObject;
  readonly everyMs: number;
  /** Interval while the check is failing. Present only if shorter than `everyMs`. */
  readonly failingEveryMs?: number;
  readonly timeoutMs: number;
  /** Consecutive failures before the check counts as failed. */
  readonly fall: number;
  /** Consecutive passes before the check counts as passed. */
  readonly rise: number;
};

const DEFAULTS = CONFIG_DEFAULTS.check;

const common = {
  name: name
    .optional()
    .describe("Unique name in the cluster. Default: the type, with a number if it repeats"),
  every: duration({ ...TIMER, minMs: 10 })
    .optional()
    .describe("Interval between checks. Default: 1s"),
  interval: duration({ ...TIMER, minMs: 10 })
    .optional()
    .describe("Alias of every"),
  interval_after_fail: duration({ ...TIMER, minMs: 10 })
    .optional()
    .describe(
      "Interval while the check is failing, to detect recovery sooner. Ignored unless shorter than every",
    ),
  timeout: durationOr(DEFAULTS.timeoutMs, TIMER).describe("The check fails if it takes longer than this"),
  fall: z
    .int()
    .min(1)
    .max(1000)
    .default(DEFAULTS.fall)
    .describe("Consecutive failures before the check counts as failed"),
  rise: z
    .int()
    .min(1)
    .max(1000)
    .default(DEFAULTS.rise)
    .describe("Consecutive successes before the check counts as passed"),
};

const COMMON_KEYS: ReadonlySet<string> = new Set(["type", ...Object.keys(common)]);

/** The schema of each check type. `safeExtend` keeps the refinements that compare several options. */
export const CHECK_SCHEMAS = {
  basic: basicOptions.safeExtend({ type: z.literal("basic"), ...common }),
  info: infoOptions.safeExtend({ type: z.literal("info"), ...common }),
  http: httpOptions.safeExtend({ type: z.literal("http"), ...common }),
  websocket: websocketOptions.safeExtend({ type: z.literal("websocket"), ...common }),
  tcp: tcpOptions.safeExtend({ type: z.literal("tcp"), ...common }),
  grpc: grpcOptions.safeExtend({ type: z.literal("grpc"), ...common }),
  exec: execOptions.safeExtend({ type: z.literal("exec"), ...common }),
  module: moduleOptions.safeExtend({ type: z.literal("module"), ...common }),
} satisfies { readonly [Type in CheckType]: z.ZodType<{ type: Type }> };

type CheckSchema = (typeof CHECK_SCHEMAS)[CheckType];
const schemas = Object.values(CHECK_SCHEMAS) as [CheckSchema, ...CheckSchema[]];

export type CheckEntry = Omit<CheckConfig, "id"> & { readonly name: string | undefined };

/** One entry of `health_checks`. `normalise` assigns its id once the whole list is known. */
export const check = z.discriminatedUnion("type", schemas).transform((value, context): CheckEntry => {
  if (value.every !== undefined && value.interval !== undefined) {
    context.addIssue({
      code: "custom",
      path: ["interval"],
      message: "is an alias of every: remove one of them",
    });
  }
  const everyMs = value.every ?? value.interval ?? DEFAULTS.everyMs;
  const failingEveryMs = value.interval_after_fail;
  const options = Object.entries(value).filter(
    ([key, option]) => !COMMON_KEYS.has(key) && option !== undefined,
  );
  return {
    name: value.name,
    type: value.type,
    options: Object.fromEntries(options as [string, JsonValue][]) satisfies JsonObject,
    everyMs,
    // A longer interval for a failing check would only delay detecting its recovery.
    ...(failingEveryMs === undefined || failingEveryMs >= everyMs ? {} : { failingEveryMs }),
    timeoutMs: value.timeout,
    fall: value.fall,
    rise: value.rise,
  };
});
