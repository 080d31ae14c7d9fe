import { systemClock, type Clock } from "../../../common/async/clock.js";
import {
  basicOptions,
  type BasicExpectation,
  type BasicOptions,
  type ReplyType,
} from "../../../common/config/checks/basic.js";
import type { CheckContext, HealthCheck, ProbeFinding } from "../check.js";
import { parseOptions } from "../parse-options.js";
import type { RedisConnection } from "../../../common/redis/resp/connection.js";
import { encodeRequest } from "../../../common/redis/resp/encode-command.js";
import { probeWithFallback } from "./fallbacks.js";
import { findingOfError, isClusterRedirect, isCommandRejected } from "./replies.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import { RedisSession } from "./session.js";
import type { Facts } from "../../../common/model/observation.js";
import { memoizeByObject } from "../../../common/memoize.js";
import { Pattern } from "../../../common/text/pattern.js";
import { detectWritePause } from "./write-pause.js";
import { isWriteCommand } from "../../../common/redis/write-commands.js";

type Step = {
  readonly name: string;
  readonly bytes: Buffer;
  /** Describes how a reply differs from the expected one. Null if it matches. */
  readonly mismatch: (reply: unknown) => string | null;
};

const REPLY_CHARACTERS_MAX = 120;

const sharedSteps = memoizeByObject(({ commands }: BasicOptions) => commands.map(toStep));

/** The Redis check `basic`: pipelined commands that must all succeed. @throws ClusterduckError CONFIG_INVALID */
export function createBasicCheck(context: CheckContext, clock: Clock = systemClock): HealthCheck {
  const options = parseOptions(basicOptions, context.config);
  const steps = sharedSteps(options);
  const session = new RedisSession(context, options, clock);
  const hasWrites = steps.some((step) => isWriteCommand(step.name));
  const probe = (connection: RedisConnection): Promise<ProbeFinding> =>
    runSteps(connection, steps).then(
      (finding) => {
        if (finding.outcome === "passed") session.identifyProcess(connection);
        return finding;
      },
      (thrown: unknown) => probeWithFallback(connection, thrown, hasWrites),
    );
  const probeWithPauseDetection = (connection: RedisConnection): Promise<ProbeFinding> =>
    detectWritePause({
      write: probe(connection).then(assumePrimary),
      session,
      clock,
      timeoutMs: context.config.timeoutMs,
    });
  return {
    run: (signal) => session.run(signal, hasWrites ? probeWithPauseDetection : probe),
    close: () => session.close(),
  };
}

/** Reports a server that accepted a write as a primary, unless the finding already has `facts`. */
function assumePrimary(finding: ProbeFinding): ProbeFinding {
  return finding.outcome === "passed" ? { facts: PRIMARY, ...finding } : finding;
}
const PRIMARY: Facts = { role: "primary" };

function runSteps(connection: RedisConnection, steps: readonly Step[]): Promise<ProbeFinding> {
  const only = steps.length === 1 ? steps[0] : undefined;
  // Fast path for the common case of a single PING.
  if (only !== undefined) return connection.sendBytes(only.bytes).then((reply) => evaluateReply(only, reply));
  return runAll(connection, steps);
}

async function runAll(connection: RedisConnection, steps: readonly Step[]): Promise<ProbeFinding> {
  const replies = await Promise.allSettled(steps.map((step) => connection.sendBytes(step.bytes)));
  let combined: ProbeFinding = { outcome: "passed" };
  let rejection: ReplyError | null = null;
  for (const [index, reply] of replies.entries()) {
    const step = steps[index] as Step;
    if (reply.status === "rejected") {
      // A connection error affects every command. The session may retry on another connection.
      if (!(reply.reason instanceof ReplyError)) throw reply.reason;
      if (isClusterRedirect(reply.reason) || isCommandRejected(reply.reason)) {
        rejection ??= new ReplyError(`${reply.reason.message} (${step.name})`);
        continue;
      }
    }
    const finding =
      reply.status === "fulfilled" ? evaluateReply(step, reply.value) : findingOfError(reply.reason);
    if (combined.outcome !== "passed") continue;
    if (finding.outcome !== "passed") combined = { ...finding, detail: `${step.name}: ${finding.detail}` };
    else if (finding.facts !== undefined) combined = finding;
  }
  if (rejection !== null && combined.outcome === "passed") throw rejection;
  return combined;
}

function evaluateReply(step: Step, reply: unknown): ProbeFinding {
  const problem = step.mismatch(reply);
  if (problem === null) return { outcome: "passed" };
  return { outcome: "failed", reason: "mismatch", detail: problem };
}

function toStep(command: BasicOptions["commands"][number]): Step {
  const argv = Array.isArray(command) ? command : command.command;
  const expected = Array.isArray(command) ? undefined : command.expect;
  const [name = "PING", ...args] = argv;
  return { name, bytes: encodeRequest(name, args), mismatch: matcherOf(expected) };
}

function matcherOf(expected: BasicExpectation | undefined): Step["mismatch"] {
  if (expected === undefined) return () => null;
  if (typeof expected === "string") return equals(expected);
  if ("equals" in expected) return equals(expected.equals);
  if ("type" in expected) {
    const { type } = expected;
    return (reply) =>
      typeOf(reply) === type ? null : `expected a reply of type ${type}, got ${formatReply(reply)}`;
  }
  const pattern = new Pattern(expected.regex);
  return (reply) =>
    isText(reply) && pattern.test(String(reply))
      ? null
      : `expected a reply that matches /${expected.regex}/, got ${formatReply(reply)}`;
}

function equals(expectedText: string): Step["mismatch"] {
  return (reply) =>
    isText(reply) && String(reply) === expectedText
      ? null
      : `expected ${formatReply(expectedText)}, got ${formatReply(reply)}`;
}

function isText(reply: unknown): reply is string | number {
  return typeof reply === "string" || typeof reply === "number";
}

function typeOf(reply: unknown): ReplyType {
  if (reply === null) return "nil";
  if (Array.isArray(reply)) return "array";
  return typeof reply === "number" ? "integer" : "string";
}

function formatReply(reply: unknown): string {
  if (reply === null) return "nil";
  const text = JSON.stringify(reply);
  return text.length <= REPLY_CHARACTERS_MAX ? text : `${text.slice(0, REPLY_CHARACTERS_MAX)}…`;
}
