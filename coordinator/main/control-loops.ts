import { join } from "node:path";
import { createAppliers } from "../../agent/appliers/registry.js";
import { createHealthCheck } from "../../agent/checks/registry.js";
import { createSchedule } from "../../agent/checks/schedule/scheduler.js";
import type { NodeRef } from "../../common/model/node.js";
import { coordinatorObserverId } from "../decide/context.js";
import type { ChoreInput } from "../decide/loop/chore-runner.js";
import { DecisionLoop } from "../decide/loop/decision-loop.js";
import type { MemberPresence } from "../decide/loop/vote-receiver.js";
import { Delivery } from "../deliver/delivery.js";
import { EnvoyService } from "../deliver/envoy/service.js";
import { runOwnerOf } from "../members/identity.js";
import type { OwnIdentity } from "../members/identity.js";
import { FleetServer } from "../fleet/agent-streams.js";
import { Declarations } from "../fleet/declarations.js";
import { realDisk } from "../log/storage/disk.js";
import { MeasurementStore } from "../measurements/measurement-store.js";
import { MeasurementUpkeep } from "../measurements/upkeep.js";
import type { MemberClients } from "../members/member-clients.js";
import type { RunRecord } from "../state/model.js";
import { AgentRunDispatcher } from "../triggers/agent-runs.js";
import { AlertResender } from "../triggers/alert-resender.js";
import { FullDiskAlert } from "../triggers/full-disk-alert.js";
import { startRestoreRecovery } from "../triggers/restore-recovery.js";
import { ownerOfRun } from "../triggers/run-owners.js";
import { startTriggerRunner } from "../triggers/runner.js";
import type { Closers } from "../../common/async/closers.js";
import type { CoordinatorModules } from "./modules.js";
import type { OpenedState } from "./open-state.js";
import type { CoordinatorOptions } from "./options.js";

/** A coordinator's ongoing work: agent streams, checks, decisions, delivery to proxies and triggers. */
export type ControlLoops = Readonly<ReturnType<typeof startControlLoops>>;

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
  readonly modules: CoordinatorModules;
};

export function startControlLoops(parts: ControlLoopOptions, closers: Closers) {
  const { options, opened, tier, modules } = parts;
  const { clock, random, logger, env, file } = options;
  const { coordinator: config, agent: agentConfig } = file.config;
  const { log, replica, clock: logClock } = opened;
  const { id: coordinatorId, dataDir } = config;
  const isLeader = (): boolean => log.leadership().isLeader;
  /** What every loop gets. A loop that compares the time with committed timestamps uses `logClock` instead. */
  const base = (name: string) => ({
    coordinatorId,
    replica,
    log,
    isLeader,
    clock,
    logger: logger.child(name),
  });
  // Started first, so that its last save comes after everything that is more urgent at a stop.
  const measurements = new MeasurementStore(replica, logClock);
  const storage = { store: measurements, disk: realDisk, directory: dataDir };
  const upkeep = new MeasurementUpkeep({ ...base("measurements"), ...storage, clock: logClock });
  closers.add((outcome) => upkeep.close(outcome));
  const declarations = closers.own(new Declarations(base("agents")));
  let decisions: DecisionLoop | null = null;
  const fleet = closers.own(startFleet(parts, declarations));

  closers.add(fleet.listen({ onReports: (agentId, reports) => measurements.record(agentId, reports) }));
  const ownObserverId = coordinatorObserverId(config.id);
  const schedule = createSchedule({
    clock,
    random,
    createCheck: createHealthCheck,
    execChecks: agentConfig.execChecks,
    extensions: agentConfig.extensions,
    logger,
    onReports: (reports) => {
      decisions?.onOwnReports(reports);
      measurements.record(ownObserverId, reports);
    },
  });
  closers.own(schedule);
  const onVoted = (nodes: readonly NodeRef[]): void => {
    tier()?.voted(nodes);
    for (const module of modules.running) module.onVoted?.(nodes);
  };
  const moduleChores = (input: ChoreInput) => modules.running.flatMap(({ chores }) => chores?.(input) ?? []);
  const loop = closers.own(
    new DecisionLoop({ ...base("health"), fleet, schedule, clock: logClock, onVoted, moduleChores }),
  );
  decisions = loop;

  const envoys = closers.own(new EnvoyService(base("envoy")));
  const createApplier = createAppliers({ stateDir: dataDir, clock, logger });
  const delivery = closers.own(new Delivery({ ...base("delivery"), envoys, fleet, createApplier }));

  const owner = runOwnerOf(parts.identity.self());
  const forTriggers = { ...base("triggers"), clock: logClock, owner, headline: parts.headline };
  const ownership = opened.membership === null ? {} : { ownershipOf: runOwnershipIn(parts) };
  const triggers = startTriggerRunner({ ...forTriggers, ...ownership, env, dir: join(dataDir, "runs") });
  closers.add(() => triggers.stop(config.triggerStopTimeoutMs));
  const agentRuns = closers.own(new AgentRunDispatcher({ ...forTriggers, fleet }));
  closers.add(startRestoreRecovery({ ...forTriggers, clock: opened.idleClock, dataDir }));
  closers.own(new FullDiskAlert({ ...forTriggers, dataDir }));
  const alerts = closers.own(new AlertResender(forTriggers));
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
  };
}

function startFleet(
  { options, opened, identity, modules }: ControlLoopOptions,
  declarations: Declarations,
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
    modules,
    hasLeader: () => log.leadership().leaderId !== null,
    onDeclared: (agent, declaration) => declarations.declare(agent, declaration),
    clock: options.clock,
    logger: options.logger.child("agents"),
    tuning: heartbeatMs === null ? {} : { heartbeatMinMs: heartbeatMs, heartbeatMaxMs: heartbeatMs },
  });
}

function runOwnershipIn({ options, opened: { log, watch, clock }, tier }: ControlLoopOptions) {
  return (run: RunRecord) =>
    ownerOfRun(run, {
      ownId: options.file.config.coordinator.id,
      isLeader: log.leadership().isLeader,
      presenceOf: (other) => tier()?.presenceOf(other),
      logSilenceOf: (other) =>
        watch.members().find(({ id, state }) => id === other && state === "missing")?.silentMs ?? 0,
      leadershipMs: watch.leadershipMs(),
      nowMs: clock.monotonicMs(),
    });
}
