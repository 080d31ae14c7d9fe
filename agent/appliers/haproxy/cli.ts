/** Client for HAProxy's runtime API and master CLI. */
import { connect } from "node:net";

import { systemClock } from "../../../common/async/clock.js";
import { Deadline, withDeadline } from "../../../common/async/deadline.js";
import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import { ClusterduckError } from "../../../common/errors.js";

const TIMEOUT_MS = 5_000;
const BACKLOG_RETRY_MS = 100;
/** HAProxy reads a command line into one buffer (16 kB by default). */
const LINE_BYTES_MAX = 8_000;

/** Sends runtime API commands to the running worker, through the stats socket or the master socket. */
export interface RuntimeChannel {
  /** Runs commands in order and returns their output. @throws ClusterduckError UNREACHABLE or TIMED_OUT. */
  run(commands: readonly string[]): Promise<string>;
}

/** Opens a channel through the stats socket, or else the master socket. Null if neither is configured. */
export function runtimeChannelOf({
  statsSocket,
  reload,
}: Pick<ProxyTargetConfig, "statsSocket" | "reload">): RuntimeChannel | null {
  if (statsSocket !== null) return { run: (commands) => runBatches(statsSocket, commands) };
  return reload.kind === "master" ? masterChannel(reload.socket) : null;
}

/** @param worker The master CLI's prefix for each command: `1` for the newest worker, or `!PID`. */
export function masterChannel(socketPath: string, worker = "1"): RuntimeChannel {
  return {
    run: (commands) =>
      runBatches(
        socketPath,
        commands.map((command) => `@${worker} ${command}`),
      ),
  };
}

async function runBatches(socketPath: string, commands: readonly string[]): Promise<string> {
  const responses: string[] = [];
  for (const line of batches(commands)) responses.push(await queryHaproxy(socketPath, line));
  return responses.join("");
}

function* batches(commands: readonly string[]): Iterable<string> {
  let line = "";
  for (const command of commands) {
    if (line !== "" && line.length + command.length > LINE_BYTES_MAX) {
      yield line;
      line = "";
    }
    line += line === "" ? command : `;${command}`;
  }
  if (line !== "") yield line;
}

/**
 * Sends one line to an HAProxy socket and returns the whole response.
 * @throws ClusterduckError UNREACHABLE, with the system error as cause, or TIMED_OUT.
 */
export function queryHaproxy(socketPath: string, line: string): Promise<string> {
  return withDeadline(systemClock, TIMEOUT_MS, async (expired) => {
    while (!expired.aborted) {
      const response = await queryOnce(socketPath, line);
      if (response !== null) return response;
      await systemClock.sleep(BACKLOG_RETRY_MS, expired);
    }
    throw timeoutOf(socketPath);
  });
}

function timeoutOf(socketPath: string): ClusterduckError {
  return new ClusterduckError(
    "TIMED_OUT",
    `HAProxy socket "${socketPath}" did not respond within ${TIMEOUT_MS / 1_000} s`,
  );
}

/** Null if the socket's backlog is full. It holds ten connections, which the queries to a stalled HAProxy soon use up. */
function queryOnce(socketPath: string, line: string): Promise<string | null> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    const socket = connect(socketPath);
    const deadline = new Deadline(systemClock, TIMEOUT_MS, () => socket.destroy(timeoutOf(socketPath)));
    socket.on("connect", () => socket.end(`${line}\n`));
    socket.on("data", (chunk) => {
      chunks.push(chunk);
      deadline.restart();
    });
    socket.on("error", (error: NodeJS.ErrnoException) => {
      if (error instanceof ClusterduckError) reject(error);
      else if (error.code === "EAGAIN") resolve(null);
      else {
        const message = `Cannot reach HAProxy socket "${socketPath}": ${error.message}`;
        reject(new ClusterduckError("UNREACHABLE", message, { cause: error }));
      }
    });
    socket.on("close", () => {
      deadline.cancel();
      resolve(Buffer.concat(chunks).toString("utf8"));
    });
  });
}
