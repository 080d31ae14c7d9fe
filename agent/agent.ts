import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { FileTrouble } from "../common/config/file-trouble.js";
import type { Applier, ApplierFactory } from "../appliers/applier.js";
import type { Schedule, ScheduledNode } from "../checks/schedule.js";
import type { Welcome } from "../proto/gen/clusterduck/v1/agent_pb.js";
import type { Clock } from "../common/clock.js";
import type { AgentConfig, AgentProxyConfig, SentinelConfig } from "../common/config/model.js";
import { ClusterduckError, messageOf } from "../common/errors.js";
import type { Logger } from "../common/logger.js";
import type { ApplyOutcome } from "../common/model/delivery.js";
import type { ObservationReport } from "../common/model/observation.js";
import type { Random } from "../common/random.js";
import { localAddresses } from "../common/net/host-identity.js";
import { nodeKey } from "../common/model/node.js";
import { COMMIT, VERSION } from "../common/version.js";
import type { Tier } from "../sentinel/records.js";
import type { SentinelServer } from "../sentinel/server.js";
import { withAddresses } from "./address-history.js";
import type { AddressHistory } from "./address-history.js";
import { serveAgentCheck } from "./agent-check.js";
import { ProxyHealthLog } from "./proxy-health.js";
import { Fencers } from "./fencing/fencers.js";
import { Applies } from "./applies.js";
import type { DeclaredProxy } from "./applies.js";
import { mergeAssignments } from "./assignments.js";
import { Coordinators } from "./coordinators.js";
import { agentIdentity, introduce } from "./identity.js";
import type { Introduction } from "./identity.js";
import { ownWord } from "./own-word.js";
import type { OwnWord } from "./own-word.js";
import { HostServers } from "./servers/host-servers.js";
import { PoolServers } from "./servers/pool-servers.js";
import { StateStore } from "./state-store.js";
import type { AgentState } from "./state-store.js";
import type { AgentStatus } from "./status.js";
import { serveStatus } from "./status.js";
import type { Connect } from "./stream.js";
import { CoordinatorStream } from "./stream.js";
import { KnownServices } from "./discovery/known-services.js";
import type { KeptServices } from "./discovery/known-services.js";
import { serveDiscovery } from "./discovery/serve.js";
import { PrimariesTold } from "./told-primaries.js";
import { TriggerRuns } from "./trigger-runs.js";

export type AgentParts = {
  readonly config: AgentConfig;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Stops the agent. */
  readonly signal: AbortSignal;
  /** What runs the checks. */
  readonly createSchedule: (onReports: (reports: readonly ObservationReport[]) => void) => Schedule;
  /** What applies bundles. */
  readonly createApplier: ApplierFactory;
  /** How coordinators are reached. */
  readonly connect: Connect;
  /** What is wrong with the file that it was configured from; default: nothing. */
  readonly fileTrouble?: () => FileTrouble | null;
  /** Called once, when the agent checks and connects. */
  readonly onStarted?: (agent: RunningAgent) => void;
  /** How often proxies are looked at for drift. Milliseconds. Default: `OBSERVE_EVERY_MS`. */
  readonly observeEveryMs?: number;
};

export type RunningAgent = {
  /**
   * Takes another configuration without a break: checks go on, what was counted stays, and no coordinator
   * takes the agent for lost. False: this change needs a new start (its id, its state directory, where it
   * listens, the commands of its checks), and nothing was done.
   */
  readonly reconfigure: (config: AgentConfig) => boolean;
  /** All streams begin anew, without a break: with other certificates than before. */
  readonly reconnect: () => void;
  /** Where coordinators are, as far as it knows. */
  readonly coordinators: () => readonly string[];
};

/** How old what a killed agent remembers of services may be, milliseconds. */
const SAVE_SERVICES_AFTER_MS = 2_000;
/** As often as a coordinator looks at the proxies beside it. Milliseconds. */
const OBSERVE_EVERY_MS = 10_000;
const ADDRESSES_EVERY_MS = 5_000;

/**
 * An agent, until `signal` aborts. It begins with the assignment it had when it stopped, so that a restart
 * needs no coordinator; what coordinators do never ends it.
 * @throws ClusterduckError when its configuration or its state directory does not let it start.
 */
export async function runAgentOf(options: AgentParts): Promise<void> {
  const { config, signal, logger } = options;
  if (config.coordinators.length === 0) {
    throw new ClusterduckError("CONFIG_INVALID", "Cannot start the agent: agent.coordinators is empty", {
      hint: "List the gRPC address of every coordinator, for example coordinators: [10.0.0.1:7400]",
    });
  }
  const store = new StateStore(config.stateDir);
  const agent = new Agent(options, store, await store.load(), await store.loadServices());
  const status = await serveStatus(config.stateDir, () => agent.status());
  const served: { close(): Promise<void> }[] = [];
  try {
    if (config.agentCheck !== null)
      served.push(await serveAgentCheck(config.agentCheck, (key) => agent.wordOn(key)));
    if (config.sentinel !== null) served.push(await agent.answerSentinel(config.sentinel));
    served.push(...(await agent.answerDiscovery()));
    await agent.run(signal, options.onStarted);
  } finally {
    await Promise.all(served.map((each) => each.close()));
    await status.close();
    logger.info("agent.stopped", { agent: config.id });
  }
}

class Agent {
  readonly #options: AgentParts;
  readonly #store: StateStore;
  readonly #identity;
  readonly #schedule: Schedule;
  readonly #applies: Applies;
  readonly #coordinators: Coordinators;
  readonly #startedMs: number;
  readonly #primaries: PrimariesTold;
  readonly #services: KnownServices;
  /** The newest write of them; it ends after all earlier ones. */
  #savingServices: Promise<void> | null = null;
  /** Null: they are saved, or being saved, as they are. */
  #cancelSavingServices: (() => void) | null = null;
  #config: AgentConfig;
  readonly #proxyHealth: ProxyHealthLog;
  readonly #fencers: Fencers;
  readonly #servers: HostServers;
  readonly #triggerRuns: TriggerRuns;
  readonly #pool: PoolServers;
  #appliers: ReadonlyMap<string, { readonly target: AgentProxyConfig; readonly applier: Applier }> =
    new Map();
  #clusterId: string;
  #addresses: AddressHistory;
  #nodes: readonly ScheduledNode[];
  #saving: Promise<void> | null = null;
  #isSaved = true;

  constructor(options: AgentParts, store: StateStore, state: AgentState, services: KeptServices | null) {
    const { config, clock, random, logger, signal } = options;
    this.#options = options;
    this.#config = config;
    this.#store = store;
    this.#clusterId = state.clusterId;
    this.#addresses = state.addresses;
    this.#nodes = state.nodes;
    this.#primaries = new PrimariesTold(state.primaries, clock);
    this.#startedMs = clock.monotonicMs();
    this.#identity = agentIdentity(config, VERSION);
    this.#services = new KnownServices(this.#identity.networkIdentity, services);
    this.#applies = new Applies({
      proxies: this.#declaredProxies(),
      onOutcome: (outcome) => this.#onOutcome(outcome),
      logger,
      clock,
      signal,
    });
    this.#proxyHealth = new ProxyHealthLog({ clock, applies: this.#applies });
    this.#fencers = new Fencers({
      ...{ clock, random, logger: logger.child("guard") },
      requestLeases: () => {
        for (const stream of this.#coordinators.streams()) stream.askLease();
      },
      memories: new Map(Object.entries(state.fencing)),
      onMemoryChange: () => this.#saveSoon(),
    });
    this.#servers = new HostServers({
      ...{ clock, logger: logger.child("servers"), stateDir: config.stateDir },
      onChange: () => this.#introduceAgain(),
      onReports: (reports) => this.#onKeepersWord(reports),
    });
    this.#triggerRuns = new TriggerRuns({
      ...{ clock, logger: logger.child("triggers"), env: process.env },
      dir: join(config.stateDir, "runs"),
      commands: () => this.#config.commands,
      onEnded: (end) => {
        for (const stream of this.#coordinators.streams()) stream.runEnded(end);
      },
    });
    this.#pool = new PoolServers({
      ...{ clock, logger: logger.child("servers"), stateDir: config.stateDir },
      config: () => this.#config,
      isRegistered: (cluster, addr) => this.#hasNode(nodeKey({ cluster, addr })),
      onWord: () => {
        for (const stream of this.#coordinators.streams()) stream.beatNow();
      },
    });
    this.#schedule = options.createSchedule((reports) => this.#onReports(reports));
    this.#coordinators = new Coordinators({
      logger,
      onRemoved: () => this.#assign(),
      onNamed: () => this.#saveSoon(),
      createStream: (address) =>
        new CoordinatorStream({
          address,
          connect: options.connect,
          clock,
          random,
          logger: logger.child("stream"),
          handlers: {
            hello: () => this.#introduction(),
            onWelcome: (from, welcome) => this.#onWelcome(from, welcome),
            onMembers: (from, told) => this.#coordinators.onWelcome(from, told),
            onPrimaries: (told) => {
              if (this.#primaries.take(told)) this.#saveSoon();
            },
            onPoolOrders: (orders) => this.#pool.take(orders),
            services: () => this.#services.kept?.services ?? null,
            onServices: (told) => {
              if (this.#services.take(told)) this.#saveServicesSoon();
            },
            onAssignment: () => this.#assign(),
            onProbe: (node, durationMs) => this.#schedule.probe(node, durationMs),
            onBundle: (message) => this.#applies.receive(message),
            latest: () => this.#schedule.latest(),
            leaseRequest: () => this.#fencers.request(),
            onLease: (lease) => this.#fencers.onLease(lease),
            onRun: (order) => this.#triggerRuns.take(order),
            heartbeat: () => {
              const { checks, latenessP99Ms } = this.#schedule.stats();
              return {
                ...{ checks, latenessP99Ms },
                selfDoubt: this.#schedule.selfDoubt(),
                fileTrouble: this.#options.fileTrouble?.() ?? null,
                proxies: this.#proxyHealth.newest(),
                poolWords: this.#pool.words(),
              };
            },
          },
        }),
    });
    this.#coordinators.configure(config.coordinators);
    this.#coordinators.remember(state.coordinators);
  }

  async run(signal: AbortSignal, onStarted: AgentParts["onStarted"]): Promise<void> {
    const { logger, config } = this.#options;
    const { id, bootId, version } = this.#identity;
    try {
      this.#updateAddresses();
      this.#schedule.assign(this.#nodes);
      this.#fencers.assign(this.#nodes);
      this.#pool.start();
      await this.#applies.observeAll();
      await this.#triggerRuns.load();
      logger.info("agent.started", {
        agent: id,
        boot: bootId,
        version,
        commit: COMMIT,
        nodes: this.#nodes.length,
        coordinators: config.coordinators,
      });
      onStarted?.({
        reconfigure: (next) => this.#reconfigure(next),
        reconnect: () => this.#introduceAgain(),
        coordinators: () => this.#coordinators.streams().map((stream) => stream.status().address),
      });
      await Promise.all([
        this.#coordinators.run(signal),
        this.#lookForDrift(signal),
        this.#watchAddresses(signal),
        this.#proxyHealth.run(signal),
        this.#fencers.run(signal),
        this.#servers.run(signal),
      ]);
    } finally {
      this.#schedule.close();
      this.#fencers.close();
      this.#triggerRuns.close();
      await this.#pool.close();
      await this.#saving;
      await (this.#cancelSavingServices === null ? this.#savingServices : this.#saveServices());
    }
  }

  status(): AgentStatus {
    const { id, bootId, version } = this.#identity;
    const checks = this.#schedule.stats();
    return {
      id,
      bootId,
      version,
      clusterId: this.#clusterId,
      uptimeMs: this.#options.clock.monotonicMs() - this.#startedMs,
      streams: this.#coordinators.streams().map((stream) => stream.status()),
      nodes: this.#nodes.length,
      checks: { ...checks, tainted: checks.stalls },
      selfDoubt: this.#schedule.selfDoubt(),
      proxies: this.#applies.states(),
      servers: this.#servers.all().map(({ name, cluster, addr, phase }) => ({
        ...{ name, cluster, addr, phase },
        isRegistered: this.#hasNode(nodeKey({ cluster, addr })),
      })),
    };
  }

  /** What HAProxy is told of a node. */
  wordOn(key: string): OwnWord {
    return ownWord({
      node: this.#nodes.find(({ node }) => nodeKey(node) === key) ?? null,
      reports: this.#schedule.latest().filter(({ node }) => nodeKey(node) === key),
      isTierDeciding: this.#coordinators.streams().some((stream) => stream.isDeciding),
      selfDoubt: this.#schedule.selfDoubt(),
      nowMs: this.#options.clock.monotonicMs(),
    });
  }

  /** @throws ClusterduckError LISTEN_FAILED, CONFIG_UNREADABLE, CONFIG_INVALID */
  async answerSentinel(config: SentinelConfig): Promise<SentinelServer> {
    const { startSentinel } = await import("../sentinel/server.js");
    const tier = (): Tier => this.#primaries.tier(this.#identity, this.#coordinators.streams());
    const { clusters } = this.#primaries;
    return startSentinel({ config, clusters, tier, operations: null, clock: this.#options.clock });
  }

  /** @throws ClusterduckError LISTEN_FAILED */
  answerDiscovery(): ReturnType<typeof serveDiscovery> {
    const { config, clock, random, logger } = this.#options;
    return serveDiscovery({ config, clock, random, logger, services: this.#services });
  }

  #reconfigure(config: AgentConfig): boolean {
    const before = this.#config;
    const needsStart =
      config.id !== before.id ||
      config.stateDir !== before.stateDir ||
      !isDeepStrictEqual(
        [config.tls, config.dns, config.http, config.agentCheck, config.sentinel],
        [before.tls, before.dns, before.http, before.agentCheck, before.sentinel],
      ) ||
      !isDeepStrictEqual(
        [config.recursors, config.dnsTrustedClients],
        [before.recursors, before.dnsTrustedClients],
      ) ||
      config.coordinators.length === 0 ||
      !isDeepStrictEqual([config.execChecks, config.extensions], [before.execChecks, before.extensions]);
    if (needsStart) return false;
    this.#config = config;
    this.#coordinators.configure(config.coordinators);
    const isToldAnew = !isDeepStrictEqual(
      [config.zone, config.labels, config.nodes, config.proxies, config.commands],
      [before.zone, before.labels, before.nodes, before.proxies, before.commands],
    );
    // What the proxies hold is part of what is told.
    if (isToldAnew) void this.#applies.replace(this.#declaredProxies()).then(() => this.#introduceAgain());
    return true;
  }

  #hasNode(key: string): boolean {
    return this.#nodes.some(({ node }) => nodeKey(node) === key);
  }

  #introduction(): Introduction {
    const nodes = [...this.#config.nodes, ...this.#servers.nodes()];
    return introduce(
      this.#identity,
      { ...this.#config, nodes },
      this.#applies.states(),
      this.#clusterId,
      this.#addresses,
    );
  }

  #introduceAgain(): void {
    for (const stream of this.#coordinators.streams()) stream.introduceAgain();
  }

  /** Proxies that are declared as before keep their appliers: they know what was done last. */
  #declaredProxies(): ReadonlyMap<string, DeclaredProxy> {
    const entries = Object.entries(this.#config.proxies).map(([balancer, target]) => {
      const known = this.#appliers.get(balancer);
      const isKnown = known !== undefined && isDeepStrictEqual(known.target, target);
      // Whether a file is ours in whole or between markers only, each bundle says itself.
      const create = (): Applier =>
        this.#options.createApplier({ kind: target.type, balancer, target, mode: "file" });
      return [balancer, isKnown ? known : { target, applier: create() }] as const;
    });
    this.#appliers = new Map(entries);
    return new Map(
      entries.map(([balancer, { target, applier }]) => [balancer, { kind: target.type, applier }]),
    );
  }

  async #lookForDrift(signal: AbortSignal): Promise<void> {
    const { clock, observeEveryMs = OBSERVE_EVERY_MS } = this.#options;
    while (!signal.aborted) {
      await clock.sleep(observeEveryMs, signal);
      if (!signal.aborted) await this.#applies.lookForDrift();
    }
  }

  /** A stream over another interface or a local socket outlives a change of address, so the agent reports it itself. */
  async #watchAddresses(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#options.clock.sleep(ADDRESSES_EVERY_MS, signal);
      if (!signal.aborted && this.#updateAddresses()) this.#introduceAgain();
    }
  }

  /** Returns whether the host's addresses have changed. */
  #updateAddresses(): boolean {
    const before = this.#addresses;
    try {
      this.#addresses = withAddresses(before, localAddresses());
    } catch {
      // Reading them needs a free file descriptor. The next round tries again.
    }
    if (this.#addresses === before) return false;
    // The first welcome saves them. Until then the state directory stays empty.
    if (this.#clusterId !== "") this.#saveSoon();
    return true;
  }

  #onReports(reports: readonly ObservationReport[]): void {
    const isUrgent = reports.some(isNews);
    for (const stream of this.#coordinators.streams()) stream.report(reports, isUrgent);
  }

  /** Checks know more than a keeper, and see an exit themselves. */
  #onKeepersWord(reports: readonly ObservationReport[]): void {
    const unchecked = new Set(
      this.#nodes.flatMap(({ node, checks }) => (checks.length === 0 ? nodeKey(node) : [])),
    );
    const wanted = reports.filter(({ node }) => unchecked.has(nodeKey(node)));
    if (wanted.length > 0) this.#onReports(wanted);
  }

  #onOutcome(outcome: ApplyOutcome): void {
    for (const stream of this.#coordinators.streams()) stream.applied(outcome);
  }

  /** @throws ClusterduckError CONFLICT for a coordinator of another cluster. */
  #onWelcome(address: string, welcome: Welcome): void {
    if (this.#clusterId !== "" && welcome.clusterId !== this.#clusterId) {
      throw new ClusterduckError(
        "CONFLICT",
        `The coordinator at ${address} belongs to installation ${welcome.clusterId}, but this agent belongs to installation ${this.#clusterId}`,
        {
          hint: `To move the agent to these coordinators, stop it, delete "${this.#options.config.stateDir}" and start it again`,
        },
      );
    }
    this.#coordinators.onWelcome(address, welcome);
    if (this.#clusterId === welcome.clusterId) return;
    this.#clusterId = welcome.clusterId;
    this.#saveSoon();
  }

  #assign(): void {
    const merged = mergeAssignments(
      this.#coordinators.streams().map((stream) => ({ isConnected: stream.isConnected, held: stream.held })),
    );
    // Before a coordinator has spoken, the assignment from before the restart stands.
    if (merged === null || isSameWork(this.#nodes, merged)) return;
    this.#nodes = merged;
    this.#schedule.assign(merged);
    this.#fencers.assign(merged);
    this.#options.logger.info("agent.assigned", { nodes: merged.length });
    this.#saveSoon();
  }

  /** Not at every change: they are told anew as long as a coordinator is there. */
  #saveServicesSoon(): void {
    this.#cancelSavingServices ??= this.#options.clock.after(
      SAVE_SERVICES_AFTER_MS,
      () => void (this.#savingServices = this.#saveServices()),
    );
  }

  /** Never throws, as `#save`. */
  async #saveServices(): Promise<void> {
    this.#cancelSavingServices?.();
    this.#cancelSavingServices = null;
    const { kept } = this.#services;
    try {
      if (kept !== null) await this.#store.saveServices(kept);
    } catch (thrown) {
      this.#options.logger.error("agent.save_failed", { reason: messageOf(thrown), error: thrown });
    }
  }

  #saveSoon(): void {
    this.#isSaved = false;
    this.#saving ??= this.#save();
  }

  /** Never throws: a full disk must not end the checks. */
  async #save(): Promise<void> {
    while (!this.#isSaved) {
      this.#isSaved = true;
      try {
        await this.#store.save({
          clusterId: this.#clusterId,
          nodes: this.#nodes,
          coordinators: this.#coordinators.named(),
          fencing: Object.fromEntries(this.#fencers.memories),
          primaries: this.#primaries.kept,
          addresses: this.#addresses,
        });
      } catch (thrown) {
        this.#options.logger.error("agent.save_failed", { reason: messageOf(thrown), error: thrown });
      }
    }
    this.#saving = null;
  }
}

/** Failures and recoveries count by their first looks; the thousandth pass can wait for company. */
const STREAK_OF_NEWS = 10;

function isNews(report: ObservationReport): boolean {
  return report.isDoubt || report.hasProcessExited || report.consecutive <= STREAK_OF_NEWS;
}

/** The same nodes with the very same checks: an assignment that a reconnect repeated in part. */
function isSameWork(before: readonly ScheduledNode[], after: readonly ScheduledNode[]): boolean {
  return before.length === after.length && before.every((node, at) => node === after[at]);
}
