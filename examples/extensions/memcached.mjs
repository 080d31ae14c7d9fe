/** A custom health check: the node is memcached, and is below its connection limit. */
import { connect } from "node:net";

export const apiVersion = 1;

/** @type {import("clusterduck/extension").Check<{ full: number }>} */
export const check = {
  options({ full = 0.9 }) {
    if (typeof full !== "number") throw new Error("full must be a fraction of max_connections, such as 0.9");
    return { full };
  },

  async run({ host, port }, { options, signal }) {
    const { curr_connections: taken, max_connections: most } = await statsOf(host, port, signal);
    if (taken === undefined || most === undefined) throw new Error("the response is not from memcached");
    if (taken / most > options.full) return { degraded: `${taken} of ${most} connections are in use` };
  },
};

/**
 * @param {string} host
 * @param {number} port
 * @param {AbortSignal} signal
 * @returns {Promise<Record<string, number>>}
 */
async function statsOf(host, port, signal) {
  const socket = connect({ host, port, signal }).setEncoding("utf8");
  socket.write("stats\r\n");
  let answer = "";
  for await (const part of socket) {
    answer += part;
    if (/^(END|ERROR)\r\n/m.test(answer)) break;
  }
  return Object.fromEntries(
    [...answer.matchAll(/^STAT (\S+) (\S+)/gm)].map(([, name, value]) => [name, Number(value)]),
  );
}
