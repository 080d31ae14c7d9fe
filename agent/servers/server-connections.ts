/** The TCP side of a supervised server: whether it accepts connections, and draining them before a stop. */
import { connect } from "node:net";
import { readPortUsage } from "../appliers/file/health/connections.js";
import type { Clock } from "../../common/async/clock.js";
import { formatDuration } from "../../common/text/duration.js";
import type { Logger } from "../../common/logging/logger.js";
import { parseAddress } from "../../common/model/address.js";
import { withAnySignal } from "../../common/async/any-signal.js";

/** A timeout, with the flag or configuration key that changes it. */
export type NamedTimeout = { readonly ms: number; readonly setting: string };

type DrainOptions = {
  readonly name: string;
  readonly addr: string;
  readonly timeout: NamedTimeout;
  readonly isRegistered: (addr: string) => Promise<boolean>;
  readonly clock: Clock;
  readonly logger: Logger;
};

const POLL_MS = 100;
const CONNECT_TIMEOUT_MS = 1_000;
/** The time that load balancers need to remove a deregistered node. */
const PROXY_UPDATE_DELAY_MS = 1_000;

/** Waits until the server is deregistered and has no clients, the timeout expires, or `skipDrain` aborts. */
export async function drainServer(drain: DrainOptions, skipDrain: AbortSignal): Promise<void> {
  const { name, addr, timeout, isRegistered, clock, logger } = drain;
  const expired = new AbortController();
  const cancel = clock.after(timeout.ms, () => expired.abort());
  await withAnySignal([skipDrain, expired.signal], async (signal) => {
    while (!signal.aborted && (await isRegistered(addr))) await clock.sleep(POLL_MS, signal);
    await clock.sleep(PROXY_UPDATE_DELAY_MS, signal);
    while (!signal.aborted && (await countConnections(addr)) > 0) await clock.sleep(POLL_MS, signal);
  });
  cancel();
  const connections = expired.signal.aborted ? await countConnections(addr) : 0;
  if (connections === 0) return;
  const hint = `Raise ${timeout.setting} if clients need more than ${formatDuration(timeout.ms)} to finish`;
  logger.info("server.drain_timed_out", { server: name, connections, hint });
}

async function countConnections(addr: string): Promise<number> {
  return (await readPortUsage([{ host: "", port: portOf(addr) }]))?.connections ?? 0;
}

export function portOf(addr: string): number {
  const address = parseAddress(addr);
  return address.kind === "tcp" ? address.port : 0;
}

export function canConnect(addr: string): Promise<boolean> {
  const address = parseAddress(addr);
  if (address.kind === "unix") return Promise.resolve(false);
  return new Promise((resolve) => {
    const socket = connect({ host: address.host, port: address.port, timeout: CONNECT_TIMEOUT_MS });
    const end = (isConnected: boolean): void => {
      socket.destroy();
      resolve(isConnected);
    };
    socket.once("connect", () => end(true));
    socket.once("timeout", () => end(false));
    socket.once("error", () => end(false));
  });
}
