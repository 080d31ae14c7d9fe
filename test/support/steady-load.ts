import { Agent, request } from "node:http";
import { setTimeout as delay } from "node:timers/promises";

/** The number of requests, and a timestamped line for each failure. */
export type LoadReport = { requests: number; readonly failures: string[] };

export interface SteadyLoad {
  /** Requests that each open a new connection. */
  readonly fresh: LoadReport;
  /** Requests on keep-alive connections, as from a service's connection pool. */
  readonly kept: LoadReport;
  /** Stops the clients, and resolves when the requests in flight have finished. */
  stop(): Promise<void>;
}

const CLIENTS = 4;
/** Allows up to 200 requests per second. Without a pause, the clients use a whole core. */
const PAUSE_MS = 40;
const REQUEST_TIMEOUT_MS = 10_000;

/** Starts clients that send requests to a proxy continuously. Any result other than status 200 is a failure. */
export function startSteadyLoad(
  port: number,
  { pauseMs = PAUSE_MS, timeoutMs = REQUEST_TIMEOUT_MS } = {},
): SteadyLoad {
  let isStopped = false;
  const pool = new Agent({ keepAlive: true, maxSockets: CLIENTS });
  const run = async (agent: Agent | false, report: LoadReport): Promise<void> => {
    while (!isStopped) {
      const problem = await get(port, agent, timeoutMs);
      report.requests++;
      if (problem !== null) report.failures.push(`${new Date().toISOString()} ${problem}`);
      await delay(pauseMs);
    }
  };
  const fresh: LoadReport = { requests: 0, failures: [] };
  const kept: LoadReport = { requests: 0, failures: [] };
  const clients = Array.from({ length: CLIENTS }, () => [run(false, fresh), run(pool, kept)]).flat();
  return {
    fresh,
    kept,
    stop: async () => {
      isStopped = true;
      await Promise.all(clients);
      pool.destroy();
    },
  };
}

/** Returns the error, or null for status 200. */
function get(port: number, agent: Agent | false, timeoutMs: number): Promise<string | null> {
  return new Promise((resolve) => {
    const outgoing = request({ port, host: "127.0.0.1", agent, timeout: timeoutMs }, (response) => {
      response.resume();
      response.on("error", (error) => resolve(error.message));
      response.on("end", () =>
        resolve(response.statusCode === 200 ? null : `status ${response.statusCode ?? 0}`),
      );
    });
    outgoing.on("timeout", () => outgoing.destroy(new Error("no answer")));
    outgoing.on("error", (error) => resolve(error.message));
    outgoing.end();
  });
}
