import { Agent, request } from "node:http";
import { setTimeout as delay } from "node:timers/promises";

/** How requests ended, by how their connections are used. */
export type LoadReport = { requests: number; readonly failures: string[] };

export interface SteadyLoad {
  /** On a connection of its own for every request. */
  readonly fresh: LoadReport;
  /** On connections that are kept, as a pool of a service does. */
  readonly kept: LoadReport;
  /** Ends it; resolves when every request has ended. */
  stop(): Promise<void>;
}

const CLIENTS = 4;
const ANSWER_MS = 10_000;

/** Clients that ask a proxy one request after the other; whatever is no 200 is a failure, with the time it came at. */
export function startSteadyLoad(port: number, { pauseMs = 0 } = {}): SteadyLoad {
  let isOver = false;
  const pool = new Agent({ keepAlive: true, maxSockets: CLIENTS });
  const run = async (agent: Agent | false, report: LoadReport): Promise<void> => {
    while (!isOver) {
      const problem = await get(port, agent);
      report.requests++;
      if (problem !== null) report.failures.push(`${new Date().toISOString()} ${problem}`);
      if (pauseMs > 0) await delay(pauseMs);
    }
  };
  const fresh: LoadReport = { requests: 0, failures: [] };
  const kept: LoadReport = { requests: 0, failures: [] };
  const clients = Array.from({ length: CLIENTS }, () => [run(false, fresh), run(pool, kept)]).flat();
  return {
    fresh,
    kept,
    stop: async () => {
      isOver = true;
      await Promise.all(clients);
      pool.destroy();
    },
  };
}

/** Null: answered as it should be. */
function get(port: number, agent: Agent | false): Promise<string | null> {
  return new Promise((resolve) => {
    const asked = request({ port, host: "127.0.0.1", agent, timeout: ANSWER_MS }, (response) => {
      response.resume();
      response.on("error", (error) => resolve(error.message));
      response.on("end", () =>
        resolve(response.statusCode === 200 ? null : `status ${response.statusCode ?? 0}`),
      );
    });
    asked.on("timeout", () => asked.destroy(new Error("no answer")));
    asked.on("error", (error) => resolve(error.message));
    asked.end();
  });
}
