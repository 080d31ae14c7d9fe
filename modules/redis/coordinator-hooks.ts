import type { Closers } from "../../common/async/closers.js";
import type { NodeRef } from "../../common/model/node.js";
import { listenToSentinels } from "../../common/redis/sentinel-hellos.js";
import type { CoordinatorCore, CoordinatorHooks } from "../../coordinator/module.js";
import type { FailoverMethods } from "./api/failover-methods.js";
import { failoverMethods } from "./api/failover-methods.js";
import type { RedisPeerMethods } from "./api/peer-calls.js";
import { coordinatorProber, leaseRelay, redisPeerMethods } from "./api/peer-calls.js";
import { switchOverBeforeRemoval } from "./api/primary-removal.js";
import { redisProblemHooks } from "./api/role-problems.js";
import { watchFormerPrimaries } from "./failover/clients/former-primaries.js";
import { BackupDispatcher } from "./failover/datasets/backups.js";
import { FailoverManager } from "./failover/failover-manager.js";
import { FenceRecorder } from "./failover/leases/fence-recorder.js";
import { RedisFleet } from "./failover/redis-fleet.js";
import { servePlannedStops } from "./failover/switchover/planned-stops.js";
import { Readiness } from "./readiness/readiness.js";
import { sentinelCoordinatorHooks } from "./sentinel/coordinator/sentinel-hooks.js";

type StoppingWith = (node: NodeRef) => Promise<readonly string[]>;

export type RedisCoordinatorHooks = CoordinatorHooks & {
  readonly methods: FailoverMethods & RedisPeerMethods;
  /** For the modules that build on failover. */
  readonly failovers: Pick<FailoverManager, "viewOf" | "replicationOf" | "switchOverFrom">;
  /** Sets the source of the servers that stop together with a primary, and so cannot succeed it. */
  readonly setStoppingWith: (source: StoppingWith) => void;
};

export function coordinatorRedisHooks(core: CoordinatorCore, closers: Closers): RedisCoordinatorHooks {
  const { config, replica, log, decisions, api, clock, logClock, logger } = core;
  const sentinel = sentinelCoordinatorHooks(core, closers);
  const fleet = new RedisFleet(core.fleet);
  const shared = {
    coordinators: coordinatorProber(core),
    coordinatorId: config.id,
    replica,
    log,
    fleet,
    clock,
    isLeader: (): boolean => log.leadership().isLeader,
    checkNow: (nodes: readonly NodeRef[]): void => decisions.checkNow(nodes),
    logger: logger.child("failover"),
  };
  const { saveDataset } = closers.own(new BackupDispatcher({ ...shared, dataDir: config.dataDir }));
  const failovers = closers.own(
    new FailoverManager({ ...shared, saveDataset, listenToSentinels, relayLease: leaseRelay(core) }),
  );
  closers.own(new FenceRecorder({ ...shared, clock: logClock }));
  closers.add(watchFormerPrimaries({ ...shared, viewOf: (cluster) => failovers.confirmedViewOf(cluster) }));
  let stoppingWith: StoppingWith = async () => [];
  closers.add(servePlannedStops({ ...shared, failovers, stoppingWith: (node) => stoppingWith(node) }));
  const readiness = new Readiness({
    ...shared,
    fleet: core.fleet,
    failovers,
    isLate: core.modules.isOpen,
    logger: logger.child("readiness"),
  });
  closers.own(readiness);
  const problemHooks = redisProblemHooks(failovers, readiness);
  return {
    ...sentinel,
    ...problemHooks,
    problems: (context) => [problemHooks, sentinel].flatMap((hooks) => hooks.problems?.(context) ?? []),
    connect: (link) => ({ ...sentinel.connect(link), ...fleet.connect(link) }),
    beforeRemoval: (request) => switchOverBeforeRemoval({ ...api, failovers }, request),
    methods: {
      ...failoverMethods(api, { failovers, readiness, fleet }),
      ...redisPeerMethods(core, failovers),
    },
    failovers,
    setStoppingWith: (source) => (stoppingWith = source),
  };
}
