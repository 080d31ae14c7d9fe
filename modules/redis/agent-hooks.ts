import type { AgentCore, AgentHooks } from "../../agent/module.js";
import type { AgentRoute } from "../../agent/status.js";
import type { StreamSession } from "../../agent/stream/stream-session.js";
import type { Closers } from "../../common/async/closers.js";
import { pollPause } from "../../common/async/repeat.js";
import { BackupQueue } from "./backup/backup-queue.js";
import { awaitFailure } from "./fencing/await-failure.js";
import { FenceLog } from "./fencing/fence-log.js";
import { Fencers } from "./fencing/fencers.js";
import { preparePodStop } from "./pre-stop/pod-stop.js";
import { prepareStop } from "./pre-stop/prepare-stop.js";
import type { StopContext } from "./pre-stop/stop-context.js";
import { ReadinessProbe } from "./probes/redis-readiness.js";
import { serveProbes } from "./probes/server.js";
import type { AgentSentinel } from "./agent/sentinel.js";
import { agentFenceStatus } from "./agent/status.js";
import { AgentRedisStream } from "./agent/stream.js";

const FENCE_POLL_MS = 1_000;

export async function agentRedisHooks(core: AgentCore, closers: Closers): Promise<AgentHooks> {
  const { sentinel } = core.config();
  return new RedisHooks(
    core,
    closers,
    sentinel && (await import("./agent/sentinel.js")).agentSentinel(core, sentinel),
  );
}

/** Connects fencing, backups, Sentinel, probes and planned stops to the agent. */
class RedisHooks implements AgentHooks {
  readonly #core: AgentCore;
  readonly #closers: Closers;
  readonly #sentinel: AgentSentinel | null;
  readonly #fenceLog: FenceLog;
  readonly #fencers: Fencers;
  readonly #backups: BackupQueue;
  readonly #streams = new WeakMap<StreamSession, AgentRedisStream>();

  constructor(core: AgentCore, closers: Closers, sentinel: AgentSentinel | null) {
    const { clock, random, logger, saver, startedMs } = core;
    const streams = () => core.coordinators.sessions().flatMap((session) => this.#streams.get(session) ?? []);
    this.#core = core;
    this.#closers = closers;
    this.#sentinel = sentinel;
    this.#fenceLog = new FenceLog(core.state().fences ?? [], {
      clock,
      save: () => saver.saveState(),
      onChange: () => {
        this.#withholdFenced();
        for (const stream of streams()) stream.sendFences();
      },
    });
    this.#withholdFenced();
    this.#fencers = new Fencers({
      clock,
      random,
      startedMs,
      logger: logger.child("guard"),
      requestLeases: (isResting) => streams().forEach((stream) => stream.requestLease(isResting)),
      onFenceChange: (node, change, isObserved) => this.#fenceLog.onFenceChange(node, change, isObserved),
      memories: new Map(Object.entries(core.state().fencing)),
      onMemoryChange: () => saver.saveStateDurably(),
    });
    this.#backups = new BackupQueue({
      clock,
      logger: logger.child("failover"),
      dir: core.config().stateDir,
      onUpdate: (update) => streams().forEach((stream) => stream.backupUpdates.set(update.id, update)),
    });
  }

  readonly listen = async (): Promise<void> => {
    const { clock, config, state } = this.#core;
    const { preStopSocket, probes } = config();
    const fencers = this.#fencers;
    if (this.#sentinel !== null) this.#closers.own(await this.#sentinel.serve());
    if (preStopSocket !== null) {
      const { servePreStopSocket } = await import("./pre-stop/socket.js");
      const onStop = (timeoutMs: number, signal: AbortSignal) =>
        preparePodStop({ ...this.#stopContext(signal), fencers, timeoutMs });
      this.#closers.own(await servePreStopSocket(preStopSocket, onStop));
    }
    if (probes === null) return;
    // Opened last: /livez lets Redis start, and `start` begins fencing before a request can arrive.
    const readiness = new ReadinessProbe({ nodes: () => state().nodes, fencers, clock });
    this.#closers.own(await serveProbes(probes, () => readiness.check()));
  };

  readonly onAssignment = (): void => this.#fencers.assign(this.#core.state().nodes);
  readonly start = this.onAssignment;

  readonly run = async (signal: AbortSignal): Promise<void> => {
    const { schedule, clock } = this.#core;
    await Promise.all([
      this.#watchFences(signal),
      this.#fencers.run(signal, (node) => awaitFailure(schedule, node, clock)),
    ]);
  };

  readonly stop = (): Promise<void> => {
    this.#fencers.close();
    return this.#backups.close();
  };

  readonly attach = (session: StreamSession): AgentRedisStream => {
    const stream = new AgentRedisStream(session, {
      core: this.#core,
      fencers: this.#fencers,
      fenceLog: this.#fenceLog,
      backups: this.#backups,
      sentinel: this.#sentinel,
      isFencing: this.#isFencing,
    });
    this.#streams.set(session, stream);
    return stream;
  };

  /** Serves `duck-agent pre-stop`. */
  readonly onRequest: AgentRoute = ({ query, signal }) => prepareStop(query, this.#stopContext(signal));

  readonly stored = () => ({
    fencing: Object.fromEntries(this.#fencers.memories),
    fences: this.#fenceLog.stored,
    ...(this.#sentinel && { primaries: this.#sentinel.primaries.stored }),
  });

  readonly status = () => ({
    ...agentFenceStatus(this.#fenceLog.stored),
    ...(this.#sentinel && { sentinelLimitReached: this.#sentinel.capacity.reachedLimit }),
  });

  readonly #isFencing = (): boolean => this.#core.state().nodes.some(({ guard }) => guard !== undefined);
  /** A lease is not renewed while the agent restarts. */
  readonly isRestartRisky = this.#isFencing;

  async #watchFences(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      this.#fenceLog.observe(this.#fencers.reports());
      this.#withholdFenced();
      await pollPause(this.#core.clock, FENCE_POLL_MS, signal);
    }
  }

  #withholdFenced(): void {
    this.#sentinel?.primaries.withhold(this.#fenceLog.fencedNodes, this.#core.coordinators.hasLeader);
  }

  #stopContext(signal: AbortSignal): StopContext {
    const { coordinators, clock, state } = this.#core;
    const switchoversOf = (session: StreamSession | null) =>
      session?.isWelcomed === true ? (this.#streams.get(session)?.switchovers ?? null) : null;
    return {
      nodes: state().nodes,
      coordinators: () => coordinators.streams().map(({ session }) => switchoversOf(session)),
      hasLeader: () => coordinators.hasLeader,
      memberCount: () => coordinators.memberIds.length,
      clock,
      signal,
    };
  }
}
