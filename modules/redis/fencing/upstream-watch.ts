/**
 * Protects a replica from a primary that restarts. Redis reconnects by itself and copies whatever it finds at that
 * address, even an empty server. The agent therefore polls the primary: a power loss closes no connection.
 */
import type { Clock } from "../../../common/async/clock.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { FOLLOWED_IDS_MAX } from "../../../common/model/redis/lease.js";
import type { FencingReport } from "../../../common/model/redis/lease.js";
import { driverCause } from "../client/driver.js";
import type { DriverOptions, RedisDriver } from "../client/driver.js";
import { isHangUp, isConnectionRefused } from "../../../common/redis/resp/connection-error.js";
import { holdsAllOf } from "../safety/history.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type { Beat } from "./beat.js";
import type { FencingMemoryStore } from "./memory.js";

type Upstream = Pick<RedisDriver, "addr" | "status" | "sample" | "isAccepted" | "reconfigure" | "close">;

export type UpstreamWatchOptions = {
  readonly connect: (addr: string, onLoss: () => void) => Upstream;
  readonly clock: Clock;
  /** Limits the time between two polls while the leader confirms that the primary exists. */
  readonly beat: Pick<Beat, "beatsPerPollMax" | "intervalMs" | "lateMs" | "isResting">;
  /** Saved on disk, so that it survives a restart of the agent. */
  readonly memory: FencingMemoryStore;
  /** Detaches the replica, with `keepsLink` only if its link is down. Repeated at every check until it succeeds. */
  readonly detach: (addr: string, options: { readonly keepsLink: boolean }) => Promise<boolean>;
  /** The process that this agent detached the replica from is back. Repeated at every check until it is attached. */
  readonly onReturn: (addr: string) => void;
};

export class UpstreamWatch {
  readonly #options: UpstreamWatchOptions;
  #driver: Upstream | null = null;
  #replica: ServerStatus | null = null;
  #isPolling = false;
  #polledMs = -Infinity;
  /** When the primary's host last accepted or refused a connection, responded, or sent data to the replica. */
  #reachedMs = 0;
  /** When the leader last knew that the primary's process exists. */
  #livingMs = 0;
  /** The last poll has failed, so the silence is not a stall of this agent. */
  #hasFailed = false;
  #sighting: { readonly runId: string; readonly offset: number; readonly atMs: number } | null = null;

  constructor(options: UpstreamWatchOptions) {
    this.#options = options;
  }

  /** Polls the primary that the local server replicates from. Call it with every status of that server. */
  follow(replica: ServerStatus): void {
    const { connect, memory, clock } = this.#options;
    const { upstream } = memory.read();
    const isOurDetach = replica.role === "fenced" && upstream?.detachedRunId === replica.runId;
    const source = isOurDetach ? upstream.addr : replica.source;
    // Once the replica is attached again, its primary may be a new process that the leader has chosen.
    const isAttachedAgain = upstream?.detachedRunId === replica.runId && !isOurDetach;
    if (upstream !== undefined && (upstream.addr !== source || isAttachedAgain)) {
      memory.update({ upstream: undefined });
      this.close();
    } else if (upstream?.detachedRunId !== undefined && !isOurDetach) {
      // A restart has attached the replica, not the leader, so only the known primary process is safe.
      memory.update({ upstream: { addr: upstream.addr, runId: upstream.runId } });
    }
    const nowMs = clock.monotonicMs();
    if (source !== (this.#driver?.addr ?? "")) {
      this.close();
      if (source !== "") this.#driver = connect(source, () => void this.#poll());
      this.#reachedMs = nowMs;
    }
    if (replica.isLinkUp && replica.offset !== this.#replica?.offset) this.#reachedMs = nowMs;
    this.#replica = replica;
    this.check();
  }

  /** Polls the primary if that is due. A stalled replica has no new status, but reconnects as soon as it continues. */
  check(): void {
    const nowMs = this.#options.clock.monotonicMs();
    // A poll after a failure opens a new connection. If the host accepts it, the host is up and Redis is only stalled.
    if (this.#hasFailed && this.#isPolling && this.#driver?.isAccepted === true) this.#reachedMs = nowMs;
    // Detaching a replica can cost a full sync, so the host must be silent to the leader too, for as long as a reboot takes.
    const silentMs = nowMs - Math.max(this.#reachedMs, this.#livingMs);
    if (this.#hasFailed && silentMs >= TIMING.restartMs) void this.#detach({ keepsLink: false });
    // The connection shows an exit at once, and the primary's own agent notices a stall or a restart first.
    const { beatsPerPollMax, intervalMs, lateMs, isResting } = this.#options.beat;
    const isConfirmed =
      this.#replica?.isLinkUp === true && !this.#hasFailed && nowMs - this.#livingMs < lateMs;
    const gapMs = (isResting ? TIMING.settingsMs : beatsPerPollMax * intervalMs) - TIMING.overdueMs;
    if (!isConfirmed || beatsPerPollMax === 1 || nowMs - this.#polledMs > gapMs) void this.#poll(isConfirmed);
  }

  onLiving(runIds: ReadonlySet<string>): void {
    const { memory, clock } = this.#options;
    if (runIds.has(memory.read().upstream?.runId ?? "")) this.#livingMs = clock.monotonicMs();
  }

  sighting(): FencingReport["upstream"] {
    if (this.#sighting === null) return undefined;
    const { runId, offset, atMs } = this.#sighting;
    const silentMs = this.#options.clock.monotonicMs() - atMs;
    // The offset of a working primary would change every report, and the leader reads it itself.
    return silentMs < TIMING.commandMs || this.#options.beat.isResting
      ? { runId, silentMs }
      : { runId, silentMs, offset };
  }

  /** A single ID tells the leader nothing that it has not recorded. */
  followed(): FencingReport["followed"] {
    const { followed } = this.#options.memory.read();
    return (followed?.replicationIds.length ?? 0) > 1 ? followed : undefined;
  }

  reconfigure(checks: DriverOptions["checks"]): void {
    void this.#driver?.reconfigure(checks);
  }

  close(): void {
    this.#driver?.close();
    this.#driver = null;
    this.#isPolling = false;
    this.#polledMs = -Infinity;
    this.#hasFailed = false;
  }

  async #poll(isRoutine = false): Promise<void> {
    const driver = this.#driver;
    if (driver === null || this.#isPolling) return;
    this.#isPolling = true;
    const sentMs = this.#options.clock.monotonicMs();
    this.#polledMs = sentMs;
    const read = async (): Promise<ServerStatus> =>
      (isRoutine ? await driver.sample() : null) ?? driver.status();
    const result = await read().then(
      (status) => ({ status }),
      (thrown: unknown) => ({ cause: driverCause(thrown) }),
    );
    if (driver !== this.#driver) return;
    this.#isPolling = false;
    if ("status" in result) this.#onStatus(driver.addr, result.status, sentMs);
    else this.#onFailure(driver, result.cause, sentMs);
  }

  #onStatus(addr: string, primary: ServerStatus, sentMs: number): void {
    const { memory, clock, onReturn } = this.#options;
    const known = memory.read().upstream;
    const ownId = this.#replica?.replicationId;
    this.#hasFailed = false;
    this.#reachedMs = clock.monotonicMs();
    if (primary.role === "primary")
      this.#sighting = { runId: primary.runId, offset: primary.offset, atMs: sentMs };
    if (known?.detachedRunId !== undefined) {
      if (primary.runId === known.runId && this.#replica !== null && holdsAllOf(primary, this.#replica))
        onReturn(addr);
    } else if (primary.runId !== known?.runId) {
      // A new run ID means a restart. That is safe only if the replica already has the primary's replication ID.
      // A server that starts fenced from an RDB file of any age has that ID too, but no backlog.
      if (known === undefined || (primary.hasBacklog && primary.replicationId === ownId))
        memory.update({ upstream: { addr, runId: primary.runId } });
      else void this.#detach({ keepsLink: false });
    }
    if (primary.role === "primary" && primary.runId === memory.read().upstream?.runId)
      this.#rememberId(primary.runId, primary.replicationId);
  }

  /** A primary takes a new replication ID when the failsafe resumes it, and no leader may be there to record that. */
  #rememberId(runId: string, id: string): void {
    const { followed } = this.#options.memory.read();
    const ids = followed?.runId === runId ? followed.replicationIds : [];
    if (ids.includes(id)) return;
    const replicationIds = [id, ...ids].slice(0, FOLLOWED_IDS_MAX);
    this.#options.memory.update({ followed: { runId, replicationIds } });
  }

  /** A refused or closed connection proves no exit: a firewall or a full server does the same while the link works. */
  #onFailure({ isAccepted }: Upstream, cause: unknown, sentMs: number): void {
    const isRefused = isConnectionRefused(cause);
    // After a silence, the replica's own link may be dead although Redis reports it as up.
    const wasHostSilent = this.#hasFailed && sentMs - this.#reachedMs >= TIMING.leaseMinMs;
    if (isRefused || isAccepted || !this.#hasFailed) this.#reachedMs = Math.max(this.#reachedMs, sentMs);
    this.#hasFailed = true;
    if (isRefused || isHangUp(cause) || !isAccepted)
      void this.#detach({ keepsLink: !(isRefused && wasHostSilent) });
  }

  async #detach(options: { readonly keepsLink: boolean }): Promise<void> {
    const { memory, detach } = this.#options;
    const { upstream } = memory.read();
    const replica = this.#replica;
    if (upstream === undefined || upstream.detachedRunId !== undefined || replica === null) return;
    if (await detach(upstream.addr, options))
      memory.update({ upstream: { ...upstream, detachedRunId: replica.runId } });
  }
}
