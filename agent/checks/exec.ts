import { systemClock, type Clock } from "../../common/async/clock.js";
import { execOptions } from "../../common/config/checks/exec.js";
import type { ExecCommandConfig } from "../../common/config/schema/agent-commands.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { formatAddress } from "../../common/model/address.js";
import { nodeKey } from "../../common/model/node.js";
import type { CheckReason, Observation } from "../../common/model/observation.js";
import { lookUpUser } from "../../common/system/users.js";
import { withAnySignal } from "../../common/async/any-signal.js";
import type { HealthCheck, CheckContext } from "./check.js";
import { runExclusively, type ExclusiveOutcome } from "./exclusive-command.js";
import { inheritedEnvironment } from "../../common/system/inherited-environment.js";
import { parseOptions } from "./parse-options.js";
import { withStatedRole } from "./reported-role.js";
import { observerFault } from "./socket-errors.js";

/** All of a command's output is read, but only this many trailing bytes are kept. */
const OUTPUT_BYTES = 4 * 1024;
/** The delay between SIGTERM and SIGKILL is this share of the timeout, up to a limit, because the next run waits. */
const KILL_AFTER_SHARE = 1 / 4;
const KILL_AFTER_MAX_MS = 1_000;
/** Safety limit as a multiple of the check's timeout, in case the caller's signal never aborts. */
const SAFETY_TIMEOUT_FACTOR = 10;
const TIMED_OUT = "the command timed out (the limit is the check's timeout)";

/**
 * The `exec` check: runs a local command. As in Consul, exit code 0 passes, 1 is degraded and any other fails. The
 * command line comes only from this process's configuration file, never from the network.
 * @throws ClusterduckError CONFIG_INVALID for invalid options.
 */
export function createExecCheck(context: CheckContext, clock: Clock = systemClock): HealthCheck {
  const { command: name, roles } = parseOptions(execOptions, context.config);
  const command = Object.hasOwn(context.execChecks, name) ? context.execChecks[name] : undefined;
  const closing = new AbortController();
  return {
    isConnectionless: true,
    run: async (signal) => {
      if (command === undefined) return unknownCommand(name, context);
      const startedAtMs = clock.monotonicMs();
      const result = await withAnySignal([signal, closing.signal], (combined) =>
        execute(command, context, combined),
      );
      const observation = toObservation(result, clock.monotonicMs() - startedAtMs);
      if (roles !== true || result instanceof Error || result.kind !== "exited") return observation;
      return withStatedRole(observation, printedRole(result.output), "print role=primary or role=replica");
    },
    close: () => closing.abort(),
  };
}

/** The value in the last line of the form `role=VALUE`. */
function printedRole(output: string): string | undefined {
  const lines = output.split("\n").map((line) => line.trim());
  return lines.findLast((line) => line.startsWith("role="))?.slice("role=".length);
}

/** Resolves when the command exits, or as soon as `signal` aborts. The command is then killed in the background. */
async function execute(
  command: ExecCommandConfig,
  context: CheckContext,
  signal: AbortSignal,
): Promise<ExclusiveOutcome | Error> {
  const [file, ...args] = command.command;
  if (file === undefined) return new ClusterduckError("CONFIG_INVALID", "the command is empty");
  try {
    const user = command.user === null ? undefined : await lookUpUser(command.user);
    const { node, config } = context;
    return await runExclusively(`${nodeKey(node)} ${config.id}`, {
      file,
      args,
      env: environment(command, context),
      outputBytes: OUTPUT_BYTES,
      timeoutMs: config.timeoutMs * SAFETY_TIMEOUT_FACTOR,
      killAfterMs: Math.min(KILL_AFTER_MAX_MS, config.timeoutMs * KILL_AFTER_SHARE),
      signal,
      user,
      ...(command.cwd === null ? {} : { cwd: command.cwd }),
    });
  } catch (thrown) {
    return thrown instanceof Error ? thrown : new Error(messageOf(thrown));
  }
}

function environment(
  command: ExecCommandConfig,
  { node, address, config }: CheckContext,
): Record<string, string> {
  return {
    ...inheritedEnvironment(),
    ...command.env,
    CLUSTER: node.cluster,
    CHECK: config.id,
    ADDR: formatAddress(address),
    HOST: address.kind === "tcp" ? address.host : "",
    PORT: address.kind === "tcp" ? String(address.port) : "",
  };
}

function toObservation(result: ExclusiveOutcome | Error, latencyMs: number): Observation {
  if (result instanceof Error) return observerFault(messageOf(result), latencyMs);
  if (result.kind === "blocked") {
    const detail = `the command was not started, because an earlier run timed out and has not exited (process ${result.pids.join(", ")})`;
    return { outcome: "failed", reason: "timedOut", detail, latencyMs };
  }
  const output = result.output.trim();
  const failure = (reason: CheckReason, text: string) =>
    ({ outcome: "failed", reason, detail: output === "" ? text : `${text}: ${output}`, latencyMs }) as const;
  switch (result.kind) {
    case "exited": {
      if (result.code === 0) return { outcome: "passed", latencyMs };
      const failed = failure("exitCode", `exit code ${result.code}`);
      return result.code === 1 ? { ...failed, outcome: "degraded" } : failed;
    }
    case "killed":
      return failure("exitCode", `killed by ${result.signal}`);
    case "timedOut":
    case "aborted":
      return failure("timedOut", TIMED_OUT);
    case "notStarted":
      return observerFault(`cannot start the command: ${result.error}`, latencyMs);
  }
}

function unknownCommand(name: string, { execChecks }: CheckContext): Observation {
  const names = Object.keys(execChecks).sort();
  const allowed = names.length === 0 ? "none defined" : `defined: ${names.join(", ")}`;
  return observerFault(`command "${name}" is not in agent.exec_checks on this host (${allowed})`);
}
