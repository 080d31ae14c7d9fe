import { findingOfError } from "../../../agent/checks/redis/replies.js";
import type { Clock } from "../../../common/async/clock.js";
import { raceDeadline } from "../../../common/async/deadline.js";
import { messageOf } from "../../../common/errors.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { driverCause, replyErrorOf } from "../client/driver.js";
import type { RedisDriver } from "../client/driver.js";
import { isLoginFailure } from "../../../common/redis/login-failure.js";
import { isHangUp, isConnectionRefused } from "../../../common/redis/resp/connection-error.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type { Repair } from "../../../coordinator/state/failover/model.js";
import type { ProbeFailure, ServerView } from "./view.js";
import type { ServerSample } from "../../../common/model/redis/lease.js";
import { outlineOf } from "../client/sampler.js";

export type ProbeResult = Pick<
  ServerView,
  | "status"
  | "ip"
  | "rewriteError"
  | "failure"
  | "isRejectingWrites"
  | "probedMs"
  | "detachedSinceMs"
  | "queriedMs"
  | "unlinkedSinceMs"
  | "advancedMs"
  | "lastStatus"
  | "wasRefused"
  | "isRecovering"
  | "repair"
> & {
  /** For how long the process had responded without interruption, at `probedMs`. */
  readonly respondingMs: number;
};

/** The leader's continuous observation of one Redis server. */
export class Probe {
  readonly driver: RedisDriver;
  readonly #clock: Clock;
  readonly #onLateResult: () => void;
  readonly #identify: (status: ServerStatus) => ProbeFailure | null;
  #result: ProbeResult;
  #outline = "";
  /** The last series of failed probes, with less than `absentMs` between them. */
  readonly #trouble = { sinceMs: -Infinity, untilMs: -Infinity };
  /** The time since the last result for which the leader itself has put off the next probe. */
  #deferredMs = 0;
  #pending: Promise<void> | null = null;
  #fsync: { readonly runId: string; readonly askedMs: number; readonly isAlways?: boolean } | null = null;

  /**
   * @param onLateResult Called when a server that was silent responds, or when `syncsEveryWrite` changes.
   * @param identify Returns a failure for a process that is not this node.
   * @param repair What an earlier leader has recorded.
   */
  constructor(
    driver: RedisDriver,
    clock: Clock,
    onLateResult: () => void,
    identify: (status: ServerStatus) => ProbeFailure | null,
    repair?: Repair,
  ) {
    this.#identify = identify;
    this.driver = driver;
    this.#clock = clock;
    this.#onLateResult = onLateResult;
    const probedMs = clock.monotonicMs();
    this.#result = {
      status: null,
      failure: null,
      isRejectingWrites: false,
      probedMs,
      detachedSinceMs: null,
      queriedMs: probedMs,
      unlinkedSinceMs: null,
      advancedMs: -Infinity,
      respondingMs: 0,
      repair,
    };
  }

  get result(): ProbeResult {
    return this.#result;
  }

  get syncsEveryWrite(): boolean | undefined {
    return this.#fsync?.runId === this.#result.status?.runId ? this.#fsync?.isAlways : undefined;
  }

  get fsyncAskedMs(): number | undefined {
    return this.#fsync?.askedMs;
  }

  /** Takes an agent's sample of this process for a probe at `atMs`. Returns false if more than figures have changed. */
  follow(
    runId: string | undefined,
    { outline, offset, keys, aofBytes }: ServerSample,
    atMs: number,
  ): boolean {
    const before = this.#result;
    const { status } = before;
    if (status === null || status.runId !== runId || outline !== this.#outline) return false;
    // The sample predates the last probe.
    if (atMs <= before.probedMs || offset < status.offset) return true;
    const isSame = offset === status.offset && keys === status.keys && aofBytes === status.aofBytes;
    this.#result = {
      ...before,
      status: isSame ? status : { ...status, offset, keys, aofBytes },
      probedMs: atMs,
      advancedMs: status.isLinkUp && offset > status.offset ? before.probedMs : before.advancedMs,
      respondingMs: before.respondingMs + atMs - before.probedMs,
    };
    return true;
  }

  /**
   * Probes the server. Resolves to true if the wait timed out, which makes other servers' results stale.
   * A server that is silent delays no further cycle.
   * @param isSuspect The server's agent has gone silent, so its host is probably lost.
   * @param deferredMs For how long this probe has waited for those of other clusters, which says nothing about the server.
   */
  async refresh(isSuspect: boolean, deferredMs = 0): Promise<boolean> {
    this.#deferredMs += deferredMs;
    const wasSilent = this.#result.failure?.kind === "silent";
    this.#pending ??= this.#probe();
    if (wasSilent) return false;
    const waitMs = isSuspect ? TIMING.overdueMs : TIMING.pollMs;
    const startedMs = this.#clock.monotonicMs();
    const hasResponded = await raceDeadline(
      this.#clock,
      waitMs,
      this.#pending.then(() => true),
      false,
    );
    if (!hasResponded) this.#fail({ kind: "silent", message: "no response" });
    // Results also go stale while this process is stalled.
    return !hasResponded || this.#clock.monotonicMs() - startedMs > waitMs;
  }

  /** Updates `syncsEveryWrite` in the background, if the process is new or has not been asked for a while. */
  readFsyncPolicy(): void {
    const { status } = this.#result;
    const askedMs = this.#clock.monotonicMs();
    const known = this.#fsync?.runId === status?.runId ? this.#fsync : null;
    if (status?.hasAof !== true || askedMs - (known?.askedMs ?? -Infinity) < TIMING.settingsMs) return;
    const request = { ...known, runId: status.runId, askedMs };
    const settle = (change: { readonly isAlways: boolean } | { readonly askedMs: number }): void => {
      if (this.#fsync !== request) return;
      this.#fsync = { ...request, ...change };
      if (this.#fsync.isAlways !== known?.isAlways) this.#onLateResult();
    };
    this.#fsync = request;
    Promise.all(["appendfsync", "no-appendfsync-on-rewrite"].map((name) => this.driver.getConfig(name))).then(
      ([policy, skipsOnRewrite]) => settle({ isAlways: policy === "always" && skipsOnRewrite === "no" }),
      // A fence closes the connection, whereas an ACL rejects the command for good.
      (thrown: unknown) => settle(replyErrorOf(thrown) === "" ? { askedMs: -Infinity } : { isAlways: false }),
    );
  }

  async #probe(): Promise<void> {
    try {
      const status = await this.driver.status();
      const mismatch = this.#identify(status);
      if (mismatch !== null) {
        // No command can reach that process now, and the next probe resolves the node's name again.
        this.driver.disconnect();
        return this.#fail(mismatch);
      }
      const isRejectingWrites =
        status.role === "primary" && status.hasFailedToPersist && (await this.driver.isRejectingWrites());
      this.#succeed(status, isRejectingWrites);
    } catch (thrown) {
      const cause = driverCause(thrown);
      const isLogin = isLoginFailure(findingOfError(cause));
      this.#fail({ kind: kindOf(thrown), message: messageOf(cause), isLogin }, isConnectionRefused(cause));
    } finally {
      this.#pending = null;
    }
  }

  #succeed(status: ServerStatus, isRejectingWrites: boolean): void {
    const before = this.#result;
    const probedMs = this.#clock.monotonicMs();
    const previous = before.status?.runId === status.runId ? before : null;
    const detachedSinceMs = status.role === "replica" ? null : (previous?.detachedSinceMs ?? probedMs);
    const isUnlinked = status.role === "replica" && !status.isLinkUp && !status.isSyncing;
    const hasAdvanced = previous?.status?.isLinkUp === true && status.offset > previous.status.offset;
    const gapMs = probedMs - (previous?.probedMs ?? -Infinity);
    const last = before.lastStatus ?? null;
    const isUnqueried =
      last?.runId === status.runId &&
      last.failsafeQueries === status.failsafeQueries &&
      (status.failsafeQueries !== null || last.errorReplies === status.errorReplies) &&
      last.commandCount <= status.commandCount;
    const queriedMs = isUnqueried ? before.queriedMs : probedMs;
    const repair = repairOf(before.repair, last, status);
    this.#outline = outlineOf(status);
    const hasRestarted = last !== null && last.runId !== status.runId;
    if (before.failure !== null) this.#trouble.untilMs = hasRestarted ? -Infinity : probedMs;
    const { sinceMs, untilMs } = this.#trouble;
    this.#result = {
      status: repair ? { ...status, hasFailedWrites: status.failedWrites > repair.failedWrites } : status,
      repair,
      ip: this.driver.remoteIp,
      rewriteError: this.driver.rewriteError,
      lastStatus: status,
      isRecovering: probedMs - untilMs < TIMING.absentMs && untilMs - sinceMs >= TIMING.absentMs,
      failure: null,
      isRejectingWrites,
      probedMs,
      detachedSinceMs,
      queriedMs,
      unlinkedSinceMs: isUnlinked ? (previous?.unlinkedSinceMs ?? probedMs) : null,
      advancedMs: hasAdvanced ? before.probedMs : before.advancedMs,
      respondingMs: gapMs - this.#deferredMs < TIMING.commandMs ? before.respondingMs + gapMs : 0,
    };
    this.#deferredMs = 0;
    if (before.failure?.kind === "silent") this.#onLateResult();
  }

  #fail(failure: ProbeFailure, isRefused = false): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#result.failure === null && nowMs - this.#trouble.untilMs >= TIMING.absentMs)
      this.#trouble.sinceMs = nowMs;
    this.#result = {
      ...this.#result,
      status: null,
      failure,
      wasRefused:
        isRefused || (this.#result.wasRefused === true && ["silent", "refused"].includes(failure.kind)),
      isRejectingWrites: false,
      detachedSinceMs: null,
    };
  }
}

/** A long sync is seen while it runs, and a short one by the new backlog. Writes that failed after `last` may follow it. */
function repairOf(
  before: Repair | undefined,
  last: ServerStatus | null,
  status: ServerStatus,
): Repair | undefined {
  const { runId, failedWrites } = last ?? before ?? status;
  const wasReset =
    runId !== status.runId ||
    status.commandCount < (last?.commandCount ?? 0) ||
    status.failedWrites < failedWrites;
  if (wasReset || failedWrites === 0) return undefined;
  const hasSynced =
    last !== null && status.isLinkUp && (last.isSyncing || (status.backlogStart ?? 0) > last.offset);
  return hasSynced ? { runId, failedWrites } : before;
}

function kindOf(thrown: unknown): ProbeFailure["kind"] {
  const reply = replyErrorOf(thrown);
  if (reply !== "") return reply.startsWith("BUSY") ? "busy" : "rejected";
  return isConnectionRefused(driverCause(thrown)) || isHangUp(driverCause(thrown)) ? "refused" : "silent";
}
