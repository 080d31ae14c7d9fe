import { isDeepStrictEqual } from "node:util";
import { assertNoNewConflicts } from "../../common/config/balancer-conflicts.js";
import type { FileTrouble } from "../../common/config/file-trouble.js";
import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { NodeRef } from "../../common/model/node.js";
import { COMMIT, VERSION } from "../../common/version.js";
import { NodeCertificateWatch } from "../decide/certificate-watch.js";
import { ensureInitialised, raiseFeatureLevel } from "../replica/replica-over-log.js";
import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import { watchConditions } from "../members/condition-watch.js";
import { OwnIdentity } from "../members/identity.js";
import { writeTierFile } from "../members/tier-file.js";
import type { TierFile } from "../members/tier-file.js";
import { Closers } from "./closers.js";
import { ConfigFileSync } from "./config-file-sync.js";
import type { ConfigFile } from "./file-config.js";
import { openState } from "./open-state.js";
import type { OpenedState } from "./open-state.js";
import type { CoordinatorOptions } from "./options.js";
import { serve } from "./serve.js";
import type { Served } from "./serve.js";
import { startSupervision } from "./supervise.js";
import type { Supervision } from "./supervise.js";
import { serveTier, startTier } from "./tier.js";
import type { Tier } from "./tier.js";
import type { ToldProxies } from "../decide/loop/vote-receiver.js";

export type RunningCoordinator = {
  readonly id: string;
  readonly grpcAddress: string;
  /** Null: the HTTP transport is off. */
  readonly httpAddress: string | null;
  /**
   * Resolves when every node has had a first state, or after `limitMs` milliseconds with those that had none.
   * @throws when the coordinator stops meanwhile.
   */
  readonly firstStates: (limitMs: number) => Promise<readonly NodeRef[]>;
  /**
   * Takes a new file: its clusters and balancers at once, its process settings at the next start.
   * @throws ClusterduckError when it cannot; also for what takes much away, unless that is agreed to.
   */
  readonly reload: (
    file: ConfigFile,
    wish: { readonly isAgreed: boolean },
  ) => Promise<{ readonly hasChanged: boolean }>;
  /** A file was refused: metrics and the status say so until one is taken, or it is as it was. */
  readonly reloadFailed: (error: unknown) => void;
  /** Stops deciding, lets running triggers end, closes streams and the log. */
  readonly stop: () => Promise<void>;
};

/**
 * Starts a coordinator from its parts: first what it stands on, then what it does, then those who answer, then the tier.
 * @throws ClusterduckError LOG_LOCKED, LOG_CORRUPT, DISK_FAILED, LISTEN_FAILED; nothing is left running then.
 */
export async function startCoordinator(options: CoordinatorOptions): Promise<RunningCoordinator> {
  const closers = new Closers();
  try {
    return await start(options, closers);
  } catch (thrown) {
    await closers.close({ hasStarted: false });
    throw thrown;
  }
}

async function start(options: CoordinatorOptions, closers: Closers): Promise<RunningCoordinator> {
  const { clock, logger, file } = options;
  const { coordinator: config } = file.config;
  const opened = await openState(options, closers);
  const { tls, log, membership, replica } = opened;
  const stopping = new AbortController();
  const configKeeper = new ConfigFileSync({
    coordinatorId: config.id,
    directory: config.dataDir,
    source: options.source ?? null,
    isAlone: membership === null,
    extensions: file.config.agent.extensions,
    replica,
    clock,
    logger: logger.child("config"),
    signal: stopping.signal,
  });
  closers.add(() => configKeeper.close());
  if (membership === null) {
    // Without a stored configuration to fall back on, the coordinator would start and serve nothing.
    if (replica.state.config.revision === 0) assertNoNewConflicts(file.config.replicated);
    await ensureInitialised(replica);
    await raiseFeatureLevel(replica, VERSION, logger);
    await configKeeper.applyAtStart(file);
  }
  const identity = new OwnIdentity({
    id: config.id,
    raftAddress: membership?.address ?? "",
    diskId: membership?.file.diskId ?? "",
  });
  let tier: Tier | null = null;
  let served: Served | null = null;
  const headline = (afterIndex: number): string => served?.headline(afterIndex) ?? "";
  const supervision = startSupervision({ options, opened, identity, tier: () => tier, headline }, closers);
  const fileTroubles = (): ReadonlyMap<string, FileTrouble> => {
    const own = configKeeper.trouble;
    return new Map([...(own === null ? [] : [[config.id, own] as const]), ...(tier?.fileTroubles() ?? [])]);
  };
  const localProxies = (): ReadonlyMap<string, ToldProxies> => tier?.localProxies() ?? new Map();
  served = await serve({ options, opened, supervision, identity, fileTroubles, localProxies }, closers);
  if (membership !== null) {
    const fileTrouble = (): FileTrouble | null => configKeeper.trouble;
    tier = await joinIn({ options, opened, membership, supervision, served, identity, fileTrouble }, closers);
    void configKeeper.applyAtStart(file);
    noteTier({ dir: config.dataDir, membership, replica, logger });
  }
  const agents = () => supervision.fleet.sessions();
  const nodeCertificates = new NodeCertificateWatch((node) => supervision.decisions.certificatesOf(node));
  closers.add(
    watchConditions({ ...opened, id: config.id, agents, nodeCertificates, logger: logger.child("tier") }),
  );
  // The state of a member is empty before anybody leads; one that stood alone learns its tier's name from it.
  const clusterId = replica.state.clusterId || (membership?.file.clusterId ?? "");
  logger.info("coordinator.started", {
    id: config.id,
    version: VERSION,
    commit: COMMIT,
    ...(clusterId === "" ? {} : { cluster_id: clusterId }),
    ...(membership === null ? {} : { incarnation: membership.file.incarnation }),
    grpc: served.grpcAddress,
    http: served.httpAddress,
    term: log.leadership().term,
    index: replica.state.index,
  });
  return {
    id: config.id,
    grpcAddress: served.grpcAddress,
    httpAddress: served.httpAddress,
    firstStates: (limitMs) => firstStates(replica, clock, limitMs, stopping.signal),
    reload: async (next, wish) => {
      // Files that are no longer named may be gone; the new ones are taken at the next start.
      if (isDeepStrictEqual(next.config.coordinator.tls, config.tls)) await tls?.reload();
      const hasChanged = await configKeeper.apply(next, wish);
      served.metrics.recordReload(true);
      return { hasChanged };
    },
    reloadFailed: (error) => {
      configKeeper.refused(error);
      served.metrics.recordReload(false);
    },
    stop: async () => {
      logger.info("coordinator.stopping", { id: config.id });
      stopping.abort();
      if (membership !== null) {
        // Runs are recorded while this one still leads; then another leads before anything here stops.
        await supervision.triggers.stop(config.triggerStopTimeoutMs);
        await handOver(log, logger);
      }
      await closers.close();
      logger.info("coordinator.stopped", { id: config.id });
    },
  };
}

type JoinParts = {
  readonly options: CoordinatorOptions;
  readonly opened: OpenedState;
  readonly membership: NonNullable<OpenedState["membership"]>;
  readonly supervision: Supervision;
  readonly served: Served;
  readonly identity: OwnIdentity;
  readonly fileTrouble: () => FileTrouble | null;
};

/** Becomes one of several. @throws ClusterduckError LISTEN_FAILED. */
async function joinIn(
  { options, opened, membership, supervision, served, identity, fileTrouble }: JoinParts,
  closers: Closers,
): Promise<Tier> {
  const { logger, file } = options;
  const { raft, caKey } = file.config.coordinator;
  const { tls, passphrase, log, replica, watch, clock } = opened;
  const { clusterId, incarnation, founders } = membership.file;
  const tier = startTier({
    self: () => identity.self(),
    clusterId,
    incarnation,
    founders,
    log,
    replica,
    decisions: supervision.decisions,
    envoys: supervision.envoys,
    ledger: served.ledger,
    watch,
    clients: served.clients,
    control: served.control,
    tls,
    caKey,
    allowances: served.allowances,
    notes: served.notes,
    passphrase,
    fileTrouble,
    replaceDeadAfterMs: raft.replaceDeadAfterMs,
    clock,
    logger: logger.child("tier"),
  });
  closers.add(() => tier.close());
  const server = await serveTier({
    listen: raft.address,
    services: [...(membership.transport === null ? [] : [membership.transport.service]), ...tier.services],
    tls,
    logger: logger.child("raft"),
  });
  closers.add(() => server.close());
  return tier;
}

/** A planned stop should cost the tier no election. Never rejects. */
async function handOver(log: ReplicatedLog, logger: Logger): Promise<void> {
  const others = log.members().length - 1;
  if (!log.leadership().isLeader || others < 1) return;
  try {
    await log.transferLeadership(null);
    logger.info("tier.handed_over", { leader: log.leadership().leaderId });
  } catch (thrown) {
    logger.warn("tier.not_handed_over", { message: messageOf(thrown) });
  }
}

/** One that stood alone has its tier's name in its log: remembers it beside the log too. */
function noteTier(options: {
  readonly dir: string;
  readonly membership: { readonly file: TierFile };
  readonly replica: Pick<Replica, "state" | "onApplied" | "onReplaced">;
  readonly logger: Logger;
}): void {
  const { dir, membership, replica, logger } = options;
  const { file } = membership;
  if (file.clusterId !== "") return;
  let isDone = false;
  const note = (): void => {
    const { clusterId, index } = replica.state;
    if (isDone || index === 0 || clusterId === "") return;
    isDone = true;
    for (const unsubscribe of subscriptions) unsubscribe();
    writeTierFile(dir, { ...file, clusterId }).catch((error: unknown) =>
      logger.error("tier.not_noted", { error }),
    );
  };
  const subscriptions = [replica.onApplied(note), replica.onReplaced(note)];
  note();
}

/**
 * Waits until every node has had a first decided state.
 * @param limitMs how long at most, milliseconds.
 * @returns the nodes that have had none by then; usually none.
 * @throws the signal's reason once it aborts.
 */
export function firstStates(
  replica: Pick<Replica, "state" | "onApplied" | "onReplaced">,
  clock: Pick<Clock, "after">,
  limitMs: number,
  signal: AbortSignal,
): Promise<readonly NodeRef[]> {
  const undecided = (): readonly NodeRef[] =>
    [...replica.state.nodes.values()].filter(({ heldState }) => heldState === "unknown");
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const finish = (settle: () => void): void => {
      for (const undo of undos) undo();
      settle();
    };
    const look = (): void => {
      if (undecided().length === 0) finish(() => resolve([]));
    };
    const onAbort = (): void => finish(() => reject(signal.reason as Error));
    signal.addEventListener("abort", onAbort, { once: true });
    const undos = [
      replica.onApplied(look),
      replica.onReplaced(look),
      clock.after(limitMs, () => finish(() => resolve(undecided()))),
      () => signal.removeEventListener("abort", onAbort),
    ];
    look();
  });
}
