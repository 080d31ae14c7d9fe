import { isDeepStrictEqual } from "node:util";
import { assertNoNewConflicts } from "../../common/config/proxies/balancer-conflicts.js";
import type { FileTrouble } from "../../common/config/files/file-trouble.js";
import type { Clock } from "../../common/async/clock.js";
import type { ReloadConsent } from "../../common/daemon/reload.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { NodeRef } from "../../common/model/node.js";
import { COMMIT, VERSION } from "../../common/version.js";
import { LostAgentWatch } from "../decide/conditions/lost-agent-watch.js";
import { NodeCertificateWatch } from "../decide/conditions/certificate-watch.js";
import { ProxyFailureWatch } from "../deliver/proxy-failure-watch.js";
import { raiseFeatureLevel } from "../replica/feature-level.js";
import { ensureInitialised } from "../replica/log-replica.js";
import type { Declarations } from "../fleet/declarations.js";
import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import { watchConditions } from "../members/health/condition-watch.js";
import { OwnIdentity } from "../members/identity.js";
import { writeTierFile } from "../members/tier-file.js";
import type { TierFile } from "../members/tier-file.js";
import { closeComponents } from "./close-components.js";
import { Closers } from "../../common/async/closers.js";
import { ConfigFileSync } from "./config-file-sync.js";
import type { AppliedFile } from "./config-file-sync.js";
import type { ConfigFile } from "./file-config.js";
import { CoordinatorModules, withStandIns } from "./modules.js";
import { openState } from "./open-state.js";
import type { CoordinatorOptions } from "./options.js";
import { startServers } from "./serve.js";
import type { RunningServers } from "./serve.js";
import { startControlLoops } from "./control-loops.js";
import { startTier } from "./tier.js";
import type { TierServices } from "./tier.js";
import type { ReportedProxies } from "../decide/loop/vote-receiver.js";

export type RunningCoordinator = {
  readonly id: string;
  readonly grpcAddress: string;
  /** Null if HTTP is off. */
  readonly httpAddress: string | null;
  /** Waits until every node has a state, and returns those without one. @throws if the coordinator stops meanwhile. */
  readonly waitForFirstStates: (limitMs: number) => Promise<readonly NodeRef[]>;
  /**
   * Applies a file: clusters and load balancers immediately, process settings at the next start.
   * @throws ClusterduckError if the file is refused, for example for large removals without `isAgreed`.
   */
  readonly reload: (
    file: ConfigFile,
    consent: ReloadConsent & { readonly isAutomatic?: true },
  ) => Promise<AppliedFile>;
  /** Changes nothing. @throws ClusterduckError if `reload` would refuse the file without a confirmation. */
  readonly checkFile: (file: ConfigFile) => Promise<void>;
  readonly state: () => Replica["state"];
  /** Reports a refused file in the metrics and the status, until a file is applied or the edit is undone. */
  readonly reloadFailed: (error: unknown) => void;
  /** Stops deciding, waits for running triggers, and closes the streams and the log. */
  readonly stop: () => Promise<void>;
};

/**
 * Starts a coordinator: its state, its control loops, its modules and servers, and last the services for other coordinators.
 * @throws ClusterduckError LOG_LOCKED, LOG_CORRUPT, DISK_FAILED, LISTEN_FAILED, after stopping what it started.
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
  const reloadTls = async (next: ConfigFile): Promise<void> => {
    // If the TLS paths changed, the old files may be gone. The new ones are read at the next start.
    if (isDeepStrictEqual(next.config.coordinator.tls, config.tls)) await tls?.reload();
  };
  let declarations: Pick<Declarations, "effectsOf"> | null = null;
  const configSync = new ConfigFileSync({
    coordinatorId: config.id,
    directory: config.dataDir,
    source: options.source ?? null,
    isAlone: membership === null,
    extensions: file.config.agent.extensions,
    evictedBy: (next) => declarations?.effectsOf(next).evicted ?? [],
    reloadTls,
    replica,
    clock,
    logger: logger.child("config"),
    signal: stopping.signal,
  });
  closers.own(configSync);
  if (membership === null) {
    // Without a stored configuration to fall back on, the coordinator would start and serve nothing.
    if (replica.state.config.revision === 0) assertNoNewConflicts(file.config.replicated);
    await ensureInitialised(replica);
    await raiseFeatureLevel({ ...opened, version: VERSION, logger });
    if (options.isLastGoodCopy !== true) await configSync.applyAtStart(file, options.isAgreed);
  }
  const identity = new OwnIdentity({
    id: config.id,
    raftAddress: membership?.address ?? "",
    diskId: membership?.file.diskId ?? "",
  });
  let tier: TierServices | null = null;
  let servers: RunningServers | null = null;
  const modules = new CoordinatorModules({ ...options, modules: await withStandIns(options.modules) });
  const headline = (afterIndex: number): string => servers?.headline(afterIndex) ?? "";
  const loops = startControlLoops(
    { options, opened, identity, tier: () => tier, headline, modules },
    closers,
  );
  declarations = loops.declarations;
  const fileTrouble = (): FileTrouble | null => configSync.fileProblem ?? options.pendingChange?.() ?? null;
  const fileTroubles = (): ReadonlyMap<string, FileTrouble> => {
    const own = fileTrouble();
    return new Map([...(own === null ? [] : [[config.id, own] as const]), ...(tier?.fileTroubles() ?? [])]);
  };
  const localProxies = (): ReadonlyMap<string, ReportedProxies> => tier?.localProxies() ?? new Map();
  const peers = () => tier?.clients ?? null;
  servers = await startServers(
    { options, opened, loops, modules, peers, identity, fileTroubles, localProxies },
    closers,
  );
  if (membership !== null) {
    tier = await startTier(
      { options, opened, membership, loops, modules, servers, identity, fileTrouble },
      closers,
    );
    if (options.isLastGoodCopy !== true) void configSync.applyAtStart(file);
    persistClusterId(config.dataDir, membership.file, replica, logger);
  }
  const agents = () => loops.fleet.sessions();
  const nodeCertificates = new NodeCertificateWatch((node) => loops.decisions.certificatesOf(node));
  closers.add(
    watchConditions({
      ...opened,
      id: config.id,
      agents,
      nodeCertificates,
      lostAgents: new LostAgentWatch(),
      proxyFailures: new ProxyFailureWatch(config.id, servers.balancers),
      hasKubernetes: config.kubernetes !== undefined,
      clock: opened.idleClock,
      logger: logger.child("tier"),
    }),
  );
  const clusterId = opened.installationId();
  logger.info("coordinator.started", {
    id: config.id,
    version: VERSION,
    commit: COMMIT,
    ...(clusterId === "" ? {} : { cluster_id: clusterId }),
    ...(membership === null ? {} : { incarnation: membership.file.incarnation }),
    grpc: servers.grpcAddress,
    http: servers.httpAddress,
    term: log.leadership().term,
    index: replica.state.index,
  });
  return {
    id: config.id,
    grpcAddress: servers.grpcAddress,
    httpAddress: servers.httpAddress,
    waitForFirstStates: (limitMs) => waitForFirstStates(replica, clock, limitMs, stopping.signal),
    reload: async (next, consent) => {
      // Certificates have their own watch, so unusable ones do not block an automatic reload.
      if (consent.isAutomatic !== true) await reloadTls(next);
      return configSync.apply(next, consent);
    },
    checkFile: (next) => configSync.check(next),
    state: () => replica.state,
    reloadFailed: (error) => configSync.recordRejection(error),
    stop: async () => {
      logger.info("coordinator.stopping", { id: config.id });
      stopping.abort();
      if (membership !== null) {
        for (const { beforeStop } of modules.running) await beforeStop?.();
        // Record the trigger runs while still the leader, then transfer leadership before anything stops.
        await loops.triggers.stop(config.triggerStopTimeoutMs);
        await transferLeadership(log, logger);
      }
      await closeComponents(closers, log, clock);
      logger.info("coordinator.stopped", { id: config.id });
    },
  };
}

/** Transfers leadership at a planned stop, which avoids an election timeout. Never rejects. */
async function transferLeadership(log: ReplicatedLog, logger: Logger): Promise<void> {
  const others = log.members().length - 1;
  if (!log.leadership().isLeader || others < 1) return;
  try {
    await log.transferLeadership(null);
    logger.info("tier.handed_over", { leader: log.leadership().leaderId });
  } catch (thrown) {
    logger.warn("tier.not_handed_over", { message: messageOf(thrown) });
  }
}

/** Copies the installation's ID to the tier file. A formerly standalone coordinator has it only in its log. */
function persistClusterId(dir: string, file: TierFile, replica: Replica, logger: Logger): void {
  if (file.clusterId !== "") return;
  let isDone = false;
  const persist = (): void => {
    const { clusterId, index } = replica.state;
    if (isDone || index === 0 || clusterId === "") return;
    isDone = true;
    for (const unsubscribe of subscriptions) unsubscribe();
    writeTierFile(dir, { ...file, clusterId }).catch((error: unknown) =>
      logger.error("tier.not_noted", { error }),
    );
  };
  const subscriptions = [replica.onApplied(persist), replica.onReplaced(persist)];
  persist();
}

/**
 * Waits up to `limitMs` until every node has a decided state, and returns the nodes that still have none.
 * @throws the signal's reason if it aborts.
 */
export function waitForFirstStates(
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
      for (const cleanup of cleanups) cleanup();
      settle();
    };
    const check = (): void => {
      if (undecided().length === 0) finish(() => resolve([]));
    };
    const onAbort = (): void => finish(() => reject(signal.reason as Error));
    signal.addEventListener("abort", onAbort, { once: true });
    const cleanups = [
      replica.onApplied(check),
      replica.onReplaced(check),
      clock.after(limitMs, () => finish(() => resolve(undecided()))),
      () => signal.removeEventListener("abort", onAbort),
    ];
    check();
  });
}
