/**
 * Decides when ioredis's failover detectors get `+switch-master`.
 *
 * On that event ioredis calls `SentinelConnector.disconnect()`. If the client is asking a Sentinel for the primary at that
 * moment, `connect()` takes this for a deliberate close and the client ends for good (ioredis 6.0.0). A client whose
 * connection the old primary has closed does exactly that, most often in the first second, which is when we fail over.
 * Such a client needs no event: it finds the new primary by itself, and then closes its subscription.
 * So the event is delayed for these subscribers, unless the old primary is silent and their connections hang.
 */
import { connect } from "node:net";

import type { Clock } from "../../../common/async/clock.js";
import type { SentinelClient } from "./client-commands.js";
import type { HostAndPort } from "./known-clusters.js";

/** An old primary that neither replies nor refuses within this time is silent. */
const PROBE_TIMEOUT_MS = 200;

const DELAYS_MS = {
  silent: 0,
  /** The old primary was demoted and has closed its clients. The event is a fallback in case it has not. */
  running: 2_000,
  /** Longer than the 5.2 s that ioredis waits at most between two attempts by default. */
  exited: 6_000,
} as const;

/** Whether the client is ioredis's failover detector. Its other subscribers send INFO or subscribe to more. */
export function isFailoverDetector({ library, hasQueried, channels, patterns }: SentinelClient): boolean {
  const isOnlySwitch = channels.size === 1 && channels.has("+switch-master") && patterns.size === 0;
  return isOnlySwitch && !hasQueried && /^io(redis|valkey)\b/.test(library);
}

/** Resolves when the detectors can safely be notified, or early when `signal` aborts. Never rejects. */
export async function waitForReconnects(
  oldPrimary: HostAndPort,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  await clock.sleep(DELAYS_MS[await probe(oldPrimary, clock)], signal);
}

/** Tests whether the old primary runs. Needs no credentials or TLS: an error reply or a close also proves it. */
function probe({ host, port }: HostAndPort, clock: Clock): Promise<keyof typeof DELAYS_MS> {
  return new Promise((resolve) => {
    const socket = connect({ host, port }, () => socket.write("PING\r\n"));
    const settle = (result: keyof typeof DELAYS_MS): void => {
      cancel();
      socket.destroy();
      resolve(result);
    };
    const cancel = clock.deadline(PROBE_TIMEOUT_MS, () => settle("silent"));
    socket.once("data", () => settle("running")).once("end", () => settle("running"));
    socket.on("error", ({ code }: NodeJS.ErrnoException) =>
      settle(code === "ECONNREFUSED" ? "exited" : code === "ECONNRESET" ? "running" : "silent"),
    );
  });
}
