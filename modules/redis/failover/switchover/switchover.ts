import type { Clock } from "../../../../common/async/clock.js";
import { ClusterduckError } from "../../../../common/errors.js";
import { counted } from "../../../../common/text/plural.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { isForbidden } from "../../client/driver.js";
import type { RedisDriver } from "../../client/driver.js";
import { STOP_SENTINELS_HINT, failoverConflict } from "../reports/problems.js";
import { andList } from "../../../../common/text/name-list.js";
import type { CoordinatorProber } from "../../readiness/coordinator-checks.js";
import type { ClusterView } from "../view.js";

export type SwitchoverOptions = {
  readonly clock: Clock;
  /** Rejects when this coordinator is no longer the leader. */
  readonly confirm: () => Promise<void>;
  readonly onDemoted: () => void;
};

/**
 * Moves the primary role without losing an acknowledged write: stops writes, lets the replica catch up, demotes the old
 * primary, and only then promotes the replica. The caller must then close the old primary's clients and lift the pause.
 * Resolves to how long writes were stopped, in milliseconds.
 * @throws ClusterduckError CONFLICT or UNREACHABLE. The old primary accepts writes again unless it was demoted.
 */
export async function switchOver(
  from: RedisDriver,
  to: RedisDriver,
  { clock, confirm, onDemoted }: SwitchoverOptions,
): Promise<number> {
  await from.setMasterAuth(to);
  // A primary that has stalled since its last check would run the pause later, when nothing lifts it.
  await from.ping();
  const startedMs = clock.monotonicMs();
  const undo = await stopWrites(from);
  try {
    await Promise.all([catchUp(from, to, clock), confirm()]);
    // A quorum that has just confirmed its leader elects no other.
    if (clock.monotonicMs() - startedMs > TIMING.instantMs) await confirm();
    // The pause could otherwise end before the demotion arrives, and the writes in between would be lost.
    if (clock.monotonicMs() - startedMs > TIMING.commandMs)
      throw failoverConflict(`${from.addr} could not be demoted before its write pause ended`);
    await from.replicateFrom(to.addr);
    onDemoted();
    await to.promote().catch(async (thrown: unknown) => {
      // Without a reply the promotion may have happened, and undoing the demotion would create two primaries.
      if (thrown instanceof ClusterduckError && thrown.code === "CONFLICT") await from.promote();
      throw thrown;
    });
  } catch (thrown) {
    await undo().catch(() => undefined);
    throw thrown;
  }
  return clock.monotonicMs() - startedMs;
}

/** Sentinels treat a demoted primary as down, and promote one of its other replicas. @throws ClusterduckError */
export async function requireNoSentinels(primary: RedisDriver): Promise<void> {
  const count = await primary.countSentinels();
  if (count > 0)
    throw failoverConflict(
      `${primary.addr} is monitored by ${counted(count, "Sentinel")}, which would promote a second primary`,
      STOP_SENTINELS_HINT,
    );
}

/** Resolves to a function that allows writes again. */
async function stopWrites(primary: RedisDriver): Promise<() => Promise<void>> {
  try {
    // The pause ends by itself if the leader dies.
    await primary.pauseWrites(TIMING.absentMs);
    return () => primary.resumeWrites();
  } catch (thrown) {
    if (!isForbidden(thrown)) throw thrown;
    // CLIENT PAUSE is denied, so fence instead. Replicas stay connected and catch up; clients get READONLY.
    await primary.detach();
    return async () => {
      if ((await primary.status()).role === "fenced") await primary.promote();
    };
  }
}

async function catchUp(from: RedisDriver, to: RedisDriver, clock: Clock): Promise<void> {
  const deadlineMs = clock.monotonicMs() + TIMING.secondMs;
  const primary = await from.status();
  if (primary.role === "replica") throw failoverConflict(`${from.addr} is no longer the primary`);
  if (primary.isWritableReplica)
    throw failoverConflict(
      `Cannot stop writes to ${from.addr}: it has replica-read-only no, and rejects CLIENT PAUSE`,
    );
  for (;;) {
    // Read the clock first, so that a reply from before a stall of this process is not the last attempt.
    const isLastAttempt = clock.monotonicMs() >= deadlineMs;
    const replica = await to.status();
    // A replica of another server may be ahead by offset and still lack these writes.
    if (replica.role !== "replica" || replica.replicationId !== primary.replicationId) {
      const hint = "Wait until it is in sync, or promote another replica";
      throw failoverConflict(`${to.addr} is not in sync with ${from.addr}`, hint);
    }
    const missing = primary.offset - replica.offset;
    if (missing <= 0) return;
    if (isLastAttempt) {
      const message = `${to.addr} was still ${counted(missing, "byte")} behind after ${TIMING.secondMs} ms`;
      throw failoverConflict(message, "Try again when its replication lag is lower");
    }
    await clock.sleep(TIMING.spinMs);
  }
}

/**
 * A replica works behind a blocked port, and a leader on its host cannot tell. With a silent server, the other
 * coordinators would need too long to respond. @throws ClusterduckError CONFLICT if they can connect only to the old primary.
 */
export async function requireAccess(
  { name, servers, request }: ClusterView,
  { from, to: target }: { readonly from: string; readonly to: string },
  { coordinators, signal }: { readonly coordinators: CoordinatorProber; readonly signal: AbortSignal },
): Promise<void> {
  const isForced = request?.kind === "promote" && request.isForced;
  if (isForced || servers.some(({ failure }) => failure?.kind === "silent")) return;
  const others = coordinators
    .members()
    .slice(1)
    .filter(({ state }) => state !== "missing");
  const blocked: string[] = [];
  const asked = others.map(async ({ id }) => {
    const probe = await coordinators.probe(id, name, signal);
    const misses = (server: string): boolean =>
      probe.servers.some(({ addr, failure }) => addr === server && failure === "unreachable");
    if (!misses(target) || misses(from)) return;
    blocked.push(id);
    throw new Error("unreachable");
  });
  await Promise.any(asked).catch(() => {
    if (blocked.length > 0)
      throw new ClusterduckError(
        "CONFLICT",
        `${target} would be unreachable as the primary: ${andList(blocked)} cannot connect to it`,
        {
          hint: "Check the firewall and the `bind` setting of that server",
        },
      );
  });
}
