import type { Socket } from "node:net";

import type { Clock } from "../../../../common/async/clock.js";

const PROBE_EVERY_MS = 60_000;
/** The kernel sends its first probe immediately, and the second after a second. */
const PROBING = { idleMs: 1_000, forMs: 500 };
const RESTING = { idleMs: 10 * PROBE_EVERY_MS, forMs: PROBE_EVERY_MS };

/**
 * Closes the connection of a client that has vanished: within a minute if its host has restarted, and otherwise after
 * ten minutes, as Sentinel does.
 *
 * Node's keepalive gives up after ten probes that are a second apart. A short partition would then end a subscription
 * without the client noticing, and the client would miss the next failover. So the kernel gets to send one probe at a time.
 */
export function dropWhenVanished(socket: Socket, clock: Pick<Clock, "after">): void {
  let cancel: () => void;
  const enter = (phase: typeof PROBING): void => {
    socket.setKeepAlive(true, phase.idleMs);
    cancel = clock.after(phase.forMs, () => enter(phase === RESTING ? PROBING : RESTING));
  };
  enter(RESTING);
  socket.once("close", () => cancel());
}
