import { join } from "node:path";
import { createAppliers } from "../../appliers/registry.js";
import { createHealthCheck } from "../../checks/registry.js";
import type { Schedule } from "../../checks/schedule.js";
import { createSchedule } from "../../checks/schedule/scheduler.js";
import type { NodeRef } from "../../common/model/node.js";
import { coordinatorObserverId } from "../decide/context.js";
import { DecisionLoop } from "../decide/loop/decision-loop.js";
import type { MemberPresence } from "../decide/loop/vote-receiver.js";
import { startDelivery } from "../deliver/delivery.js";
import type { Delivery } from "../deliver/delivery.js";
import { EnvoyService } from "../deliver/envoy/service.js";
import { ServiceCatalog } from "../discovery/service-catalog.js";
import { BackupDispatcher } from "../failover/backups.js";
import { listenToSentinels } from "../../redis/sentinel-hellos.js";
import { FailoverManager } from "../failover/failover-manager.js";
import { servePlannedStops } from "../failover/planned-stops.js";
import { FenceRecorder } from "../failover/fence-recorder.js";
import { runOwnerOf } from "../members/identity.js";
import type { OwnIdentity } from "../members/identity.js";
import { FleetServer } from "../fleet/agent-streams.js";
import { Declarations } from "../fleet/declarations.js";
import { realDisk } from "../log/storage/disk.js";
import { MeasurementStore } from "../measurements/measurement-store.js";
import { MeasurementUpkeep } from "../measurements/upkeep.js";
import type { MemberClients } from "../members/member-clients.js";
import type { CoordinatorProber } from "../readiness/coordinator-checks.js";
import { probeFromThisHost } from "../readiness/host-probe.js";
import { Readiness } from "../readiness/readiness.js";
import { primariesSource } from "../sentinel/primaries-source.js";
import { RedisClusters } from "../sentinel/redis-clusters.js";
import { AgentRunDispatcher } from "../triggers/agent-runs.js";
import { AlertResender } from "../triggers/alert-resender.js";
import { ownerOfRun } from "../triggers/run-owners.js";
import { startTriggerRunner } from "../triggers/runner.js";
import type { TriggerRunner } from "../triggers/runner.js";
import type { Closers } from "./closers.js";
import type { OpenedState } from "./open-state.js";
import type { CoordinatorOptions } from "./options.js";

/** A coordinator's ongoing work: agent streams, checks, decisions, delivery to proxies, failovers and triggers. */
export type ControlLoops = {
  readonly fleet: FleetServer;
  readonly schedule: Schedule;
  readonly decisions: DecisionLoop;
  readonly measurements: MeasurementStore;
  readonly delivery: Delivery;
  readonly envoys: EnvoyService;
  readonly triggers: TriggerRunner;
  readonly alerts: AlertResender;
  readonly declarations: Declarations;
  readonly failovers: FailoverManager;
  readonly readiness: Readiness;
  readonly redisClusters: RedisClusters;
};

/** What the loops need from the services of a tier member. */
export type TierHooks = {
  readonly clients: Pick<MemberClients, "to">;
  /** Call this when this coordinator's votes on these nodes were recomputed. */
  readonly voted: (nodes: readonly NodeRef[]) => void;
  /** On the leader, the presence of another coordinator. */
  readonly presenceOf: (id: string) => MemberPresence | undefined;
};

type ControlLoopOptions = {
  readonly options: CoordinatorOptions;
  readonly opened: OpenedState;
  readonly identity: OwnIdentity;
  /** Null until the tier services have started (they depend on the loops), and for a standalone coordinator. */
  readonly tier: () => TierHooks | null;
  /** The web UI's status headline. A function, because the servers that compute it start after the loops. */
  readonly headline: (afterIndex: number) => string;
};

export function startControlLoops(parts: ControlLoopOptions, closers: Closers): ControlLoops {
  const { options, opened, tier } = parts;
  const { random, logger, file } = options;
  const { coordinator: config, agent: agentConfig } = file.config;
  const { log, replica, clock } = opened;
  // Started first, so that its last save comes after everything that is more urgent at a stop.
  const measurements = startMeasurements(parts, closers);
  const declarations = new Declarations({
    replica,
    log,
    clock: options.clock,
    logger: logger.child("agents"),
  });
  closers.add(() => declarations.close());
  let decisions: DecisionLoop | null = null;
  const redisClusters = new RedisClusters({ replica, checks: () => decisions, clock: options.clock });
  closers.add(() => redisClusters.close());
  const { networkIdentity } = parts.identity.self();
  const services = new ServiceCatalog({
    replica,
    log,
    networkIdentity,
    clock: options.clock,
    env: options.env,
  });
  closers.add(() => services.close());
  const fleet = startFleet(parts, declarations, redisClusters, services);
  closers.add(() => fleet.close());

  closers.add(fleet.listen({ onReports: (agentId, reports) => measurements.record(agentId, reports) }));
  const ownObserverId = coordinatorObserverId(config.id);
  const schedule = createSchedule({
    clock: options.clock,
    random,
    createCheck: createHealthCheck,
    execChecks: agentConfig.execChecks,
    extensions: agentConfig.extensions,
    onReports: (reports) => {
      decisions?.onOwnReports(reports);
      measurements.record(ownObserverId, reports);
    },
  });
  closers.add(() => schedule.close());
  const loop = new DecisionLoop({
    coordinatorId: config.id,
    replica,
    fleet,
    schedule,
    log,
    clock,
    logger: logger.child("health"),
    onVoted: (nodes) => tier()?.voted(nodes),
  });
  decisions = loop;
  closers.add(() => loop.close());

  const envoys = new EnvoyService({
    replica,
    log,
    clock: options.clock,
    logger: logger.child("envoy"),
  });
  closers.add(() => envoys.close());
  const delivery = startDelivery({
    coordinatorId: config.id,
    envoys,
    replica,
    fleet,
    log,
    clock: options.clock,
    logger: logger.child("delivery"),
    createApplier: createAppliers({ stateDir: config.dataDir, clock: options.clock }),
  });
  closers.add(() => delivery.close());
  const backups = new BackupDispatcher({
    coordinatorId: config.id,
    dataDir: config.dataDir,
    replica,
    fleet,
    clock: options.clock,
    logger: logger.child("failover"),
  });
  closers.add(() => backups.close());
  const failovers = new FailoverManager({
    replica,
    log,
    fleet,
    clock: options.clock,
    logger: logger.child("failover"),
    checkNow: (nodes) => loop.checkNow(nodes),
    saveDataset: backups.saveDataset,
    listenToSentinels,
  });
  closers.add(() => failovers.close());
  const fences = new FenceRecorder({
    replica,
    fleet,
    clock,
    isLeader: () => log.leadership().isLeader,
    checkNow: (nodes) => loop.checkNow(nodes),
    logger: logger.child("failover"),
  });
  closers.add(() => fences.close());
  closers.add(servePlannedStops({ fleet, failovers, isLeader: () => log.leadership().isLeader }));
  const readiness = new Readiness({
    coordinators: coordinatorProber(parts),
    replica,
    log,
    fleet,
    failovers,
    clock: options.clock,
    logger: logger.child("readiness"),
  });
  closers.add(() => readiness.close());
  const triggers = startTriggers(parts, closers);
  const agentRuns = new AgentRunDispatcher({
    replica,
    fleet,
    clock,
    headline: parts.headline,
    owner: runOwnerOf(parts.identity.self()),
    isLeader: () => log.leadership().isLeader,
    logger: logger.child("triggers"),
  });
  closers.add(() => agentRuns.close());
  const alerts = new AlertResender({
    replica,
    clock,
    isLeader: () => log.leadership().isLeader,
    logger: logger.child("triggers"),
  });
  closers.add(() => alerts.close());
  closers.add(
    log.onLeadership(() => {
      triggers.wake();
      agentRuns.wake();
      void alerts.resend();
      declarations.commitConnected(fleet.sessions());
    }),
  );
  return {
    fleet,
    schedule,
    decisions: loop,
    measurements,
    delivery,
    envoys,
    triggers,
    alerts,
    declarations,
    failovers,
    readiness,
    redisClusters,
  };
}

/** Longer than the other coordinator waits for a Redis server. */
const PROBE_TIMEOUT_MS = 3_500;

function coordinatorProber({ options, opened, tier }: ControlLoopOptions): CoordinatorProber {
  const { id: ownId, dataDir } = options.file.config.coordinator;
  const { replica, watch } = opened;
  return {
    members: () => [
      { id: ownId, state: "answers" },
      ...(tier() === null ? [] : watch.members().filter(({ isSelf }) => !isSelf)),
    ],
    probe: (id, cluster, signal) => {
      const other = id === ownId ? undefined : tier()?.clients.to(id);
      return other === undefined
        ? probeFromThisHost(cluster, { state: replica.state, dataDir, clock: options.clock, signal })
        : other.probeCluster({ cluster }, { signal, timeoutMs: PROBE_TIMEOUT_MS });
    },
  };
}

function startMeasurements({ options, opened }: ControlLoopOptions, closers: Closers): MeasurementStore {
  const { replica, clock } = opened;
  const store = new MeasurementStore(replica, clock);
  const upkeep = new MeasurementUpkeep({
    store,
    replica,
    disk: realDisk,
    directory: options.file.config.coordinator.dataDir,
    clock,
    logger: options.logger.child("measurements"),
  });
  closers.add((outcome) => upkeep.close(outcome));
  return store;
}

function startFleet(
  { options, opened, identity }: ControlLoopOptions,
  declarations: Declarations,
  clusters: RedisClusters,
  services: ServiceCatalog,
): FleetServer {
  const { replica, log } = opened;
  const { id, version, networkIdentity } = identity.self();
  const { agentHeartbeatMs: heartbeatMs } = options.file.config.coordinator;
  return new FleetServer({
    tls: opened.tls,
    coordinatorId: id,
    version,
    networkIdentity,
    replica,
    members: () => {
      const others = [...replica.state.members.values()].filter(
        (member) => member.id !== id && member.removedAtMs === null && member.agentAddress !== "",
      );
      return [{ id, agentAddress: identity.agentAddress }, ...others];
    },
    primaries: primariesSource({ clusters, replica, log, identity, clock: options.clock }),
    services,
    hasLeader: () => log.leadership().leaderId !== null,
    onDeclared: (agent, declaration) => declarations.declare(agent, declaration),
    clock: options.clock,
    logger: options.logger.child("agents"),
    tuning: heartbeatMs === null ? {} : { heartbeatMinMs: heartbeatMs, heartbeatMaxMs: heartbeatMs },
  });
}

function startTriggers(
  { options, opened, identity, tier, headline }: ControlLoopOptions,
  closers: Closers,
): TriggerRunner {
  const { log, membership, replica, watch, clock } = opened;
  const { id, dataDir } = options.file.config.coordinator;
  const isLeader = (): boolean => log.leadership().isLeader;
  const triggers = startTriggerRunner({
    replica,
    isLeader,
    owner: runOwnerOf(identity.self()),
    ...(membership === null
      ? {}
      : {
          ownershipOf: (run) => {
            const nowMs = clock.monotonicMs();
            const presenceOf = (other: string) => tier()?.presenceOf(other);
            const leadershipMs = watch.leadershipMs();
            return ownerOfRun(run, { ownId: id, isLeader: isLeader(), presenceOf, leadershipMs, nowMs });
          },
        }),
    clock,
    logger: options.logger.child("triggers"),
    env: options.env,
    headline,
    dir: join(dataDir, "runs"),
  });
  closers.add(() => triggers.stop(options.file.config.coordinator.triggerStopTimeoutMs));
  return triggers;
}
