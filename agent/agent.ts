import { join } from "node:path";
import type { Schedule, ScheduledNode } from "./checks/schedule.js";
import type { AgentConfig } from "../common/config/schema/agent.js";
import { ClusterduckError } from "../common/errors.js";
import { nodeKey } from "../common/model/node.js";
import { COMMIT, VERSION } from "../common/version.js";
import type { Welcome } from "../proto/gen/clusterduck/v1/agent_pb.js";
import { AgentAddressWatch } from "./address-history.js";
import { isSameAssignment, mergeAssignments } from "./stream/assignments.js";
import { reloadActionFor } from "./config-change.js";
import { CoordinatorStreams } from "./stream/coordinators.js";
import { agentIdentity, buildHello } from "./identity.js";
import { LocalProxies } from "./proxies/local-proxies.js";
import { localVerdictOf } from "./proxies/local-verdict.js";
import type { LocalVerdict } from "./proxies/local-verdict.js";
import type { AgentDeps } from "./dependencies.js";
import { StateSaver } from "./state-saver.js";
import type { AgentState, StateStore } from "./state-store.js";
import type { AgentStatus } from "./status.js";
import type { StreamSession } from "./stream/stream-session.js";
import { CoordinatorStream } from "./stream/stream.js";
import type { StreamHandlers } from "./stream/stream.js";
import { TriggerRuns } from "./trigger-runs.js";
import { AgentModuleRunner } from "./module-runner.js";
import { AgentDeclaredNodes } from "./sources/declared-nodes.js";

/** Connects the agent's components to each other and to the coordinators' streams. `run-agent.ts` starts it. */
export class Agent {
  readonly modules: AgentModuleRunner;
  readonly #options: AgentDeps;
  readonly #identity;
  readonly #startedMs: number;
  readonly #saver: StateSaver;
  readonly #schedule: Schedule;
  readonly #coordinators: CoordinatorStreams;
  readonly #proxies: LocalProxies;
  readonly #triggerRuns: TriggerRuns;
  readonly #declared: AgentDeclaredNodes;
  #config: AgentConfig;
  #clusterId: string;
  readonly #addresses: AgentAddressWatch;
  /** The nodes that this agent checks. */
  #nodes: readonly ScheduledNode[];

  constructor(options: AgentDeps, store: StateStore, state: AgentState) {
    const { config, clock, random, logger, connect } = options;
    const broadcast = (send: (session: StreamSession) => void) => this.#coordinators.sessions().forEach(send);
    const base = (name: string) => ({ clock, random, logger: logger.child(name), stateDir: config.stateDir });
    this.#options = options;
    this.#config = config;
    this.#clusterId = state.clusterId;
    this.#addresses = new AgentAddressWatch(state.addresses, () => {
      // The first welcome from a coordinator saves the addresses. Until then the state directory stays empty.
      if (this.#clusterId !== "") this.#saver.saveState();
    });
    this.#nodes = state.nodes;
    this.#startedMs = clock.monotonicMs();
    this.#identity = agentIdentity(config, VERSION);
    this.#saver = new StateSaver({
      store,
      clock,
      logger,
      state: () => ({
        ...state,
        ...this.modules.stored(),
        clusterId: this.#clusterId,
        nodes: this.#nodes,
        coordinators: this.#coordinators.discovered(),
        addresses: this.#addresses.history,
      }),
    });
    this.#proxies = new LocalProxies(config.proxies, {
      ...options,
      onOutcome: (outcome) => broadcast((session) => session.sendApplyOutcome(outcome)),
    });
    this.#triggerRuns = new TriggerRuns({
      ...base("triggers"),
      env: process.env,
      dir: join(config.stateDir, "runs"),
      commands: () => this.#config.commands,
      onEnded: (end) => broadcast((session) => session.sendRunEnd(end)),
    });
    this.#schedule = options.createSchedule((reports) => this.#coordinators.report(reports));
    const handlers = this.#streamHandlers();
    this.#coordinators = new CoordinatorStreams({
      logger,
      onRemoved: () => this.#applyAssignments(),
      onDiscovered: () => this.#saver.saveState(),
      createStream: (address) => new CoordinatorStream({ ...base("stream"), address, connect, handlers }),
    });
    this.modules = new AgentModuleRunner(options.modules, {
      ...options,
      identity: this.#identity,
      store,
      startedMs: this.#startedMs,
      schedule: this.#schedule,
      saver: this.#saver,
      coordinators: this.#coordinators,
      config: () => this.#config,
      state: () => ({ ...state, nodes: this.#nodes }),
      findNode: (key) => this.#findNode(key),
    });
    this.#declared = new AgentDeclaredNodes({
      clock,
      logger,
      coordinators: this.#coordinators,
      config: () => this.#config,
      assigned: () => this.#nodes,
      watchSource: (source, context) => this.modules.watchSource(source, context),
    });
    this.#coordinators.configure(config.coordinators);
    this.#coordinators.remember(state.coordinators);
  }

  async run(): Promise<void> {
    const { clock, logger, config, signal, onStarted } = this.#options;
    const { id, bootId, version } = this.#identity;
    try {
      this.#addresses.update();
      this.#schedule.assign(this.#nodes);
      this.modules.start();
      this.#declared.configure();
      await this.#proxies.dispatcher.observeAll();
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
        isRestartRisky: () => this.modules.running.some((hooks) => hooks.isRestartRisky?.()),
        reconnect: (address) => this.#coordinators.resendHello(address),
        hasLeader: () => this.#coordinators.hasLeader,
        clusterId: () => this.#clusterId,
        isConnected: () => this.#coordinators.streams().some((stream) => stream.isConnected),
        coordinators: () => this.#coordinators.streams().map((stream) => stream.status().address),
      });
      const streams = new AbortController();
      await Promise.all([
        this.#coordinators.run(streams.signal),
        this.#proxies.run(signal),
        this.#addresses.run({
          clock,
          signal,
          ignored: () => this.modules.running.flatMap((hooks) => hooks.transientAddresses?.() ?? []),
          announce: () => this.#coordinators.resendHello(),
        }),
        this.modules.run(signal).finally(() => streams.abort()),
        this.#declared.run(signal),
      ]);
    } finally {
      this.#schedule.close();
      this.#triggerRuns.close();
      await Promise.all([this.modules.stop(), this.#declared.close()]);
      await this.#saver.flush();
    }
  }

  status(): AgentStatus {
    const { id, bootId, version } = this.#identity;
    const checks = this.#schedule.stats();
    const fileTrouble = this.#options.fileTrouble?.() ?? null;
    return {
      id,
      bootId,
      version,
      clusterId: this.#clusterId,
      uptimeMs: this.#options.clock.monotonicMs() - this.#startedMs,
      streams: this.#coordinators.streams().map((stream) => stream.status()),
      members: this.#coordinators.memberIds,
      nodes: this.#nodes.length,
      checks: { ...checks, tainted: checks.stalls },
      selfDoubt: this.#schedule.selfDoubt(),
      proxies: this.#proxies.dispatcher.states(),
      ...this.#declared.status(),
      ...this.modules.status(),
      ...(fileTrouble && { fileProblem: { message: fileTrouble.message, hint: fileTrouble.hint } }),
    };
  }

  /** The response to HAProxy's agent check for a node. */
  localVerdict(key: string): LocalVerdict {
    return localVerdictOf({
      node: this.#findNode(key),
      isStopped: this.#declared.isStopped(key),
      reports: this.#schedule.latest().filter(({ node }) => nodeKey(node) === key),
      hasLeader: this.#coordinators.hasLeader,
      selfDoubt: this.#schedule.selfDoubt(),
      nowMs: this.#options.clock.monotonicMs(),
    });
  }

  #streamHandlers(): StreamHandlers {
    const { dispatcher } = this.#proxies;
    return {
      hello: () =>
        buildHello(
          this.#identity,
          this.#config,
          dispatcher.states(),
          this.#clusterId,
          this.#addresses.history,
          this.#declared.current,
        ),
      heartbeat: () => {
        const { checks, latenessP99Ms } = this.#schedule.stats();
        return {
          checks,
          latenessP99Ms,
          selfDoubt: this.#schedule.selfDoubt(),
          fileTrouble: this.#options.fileTrouble?.() ?? null,
          proxies: this.#proxies.health,
        };
      },
      latest: () => this.#schedule.latest(),
      onSession: (session) => this.modules.attach(session),
      prepareFor: (message) => this.modules.startFor(message),
      onWelcome: (address, welcome) => this.#onWelcome(address, welcome),
      onMembers: (address, members) => this.#coordinators.onWelcome(address, members),
      onAssignment: () => this.#applyAssignments(),
      onProbe: (node, durationMs) => this.#schedule.probe(node, durationMs),
      onBundle: (message) => dispatcher.receive(message),
      onRun: (order) => this.#triggerRuns.handleOrder(order),
    };
  }

  #reconfigure(config: AgentConfig): boolean {
    const action = reloadActionFor(this.#config, config);
    if (action === "restart") return false;
    this.#config = config;
    this.#coordinators.configure(config.coordinators);
    this.modules
      .startNeeded()
      .catch((error: unknown) => this.#options.logger.error("module.failed", { error }));
    this.#declared.configure();
    // The hello includes the state of the proxies, so it is sent after they are configured.
    if (action === "resendHello")
      void this.#proxies.configure(config.proxies).then(() => this.#coordinators.resendHello());
    return true;
  }

  #findNode(key: string): ScheduledNode | null {
    return this.#nodes.find(({ node }) => nodeKey(node) === key) ?? null;
  }

  /**
   * Adopts the installation ID of the first coordinator that welcomes the agent.
   * @throws ClusterduckError CONFLICT for a coordinator of another installation.
   */
  #onWelcome(address: string, welcome: Welcome): void {
    if (this.#clusterId !== "" && welcome.clusterId !== this.#clusterId) {
      throw new ClusterduckError(
        "CONFLICT",
        `The coordinator at ${address} belongs to installation ${welcome.clusterId}, but this agent belongs to installation ${this.#clusterId}`,
        {
          hint: `To move the agent to these coordinators, stop it and run duck-agent join, or move "${this.#options.config.stateDir}" away`,
        },
      );
    }
    this.#coordinators.onWelcome(address, welcome);
    if (this.#clusterId === welcome.clusterId) return;
    this.#clusterId = welcome.clusterId;
    this.#saver.saveState();
  }

  /** Merges the coordinators' assignments and, if the result differs, applies and saves it. */
  #applyAssignments(): void {
    const merged = mergeAssignments(
      this.#coordinators
        .streams()
        .map((stream) => ({ isConnected: stream.isConnected, assignment: stream.assignment })),
    );
    // The saved assignment applies until a coordinator sends one.
    if (merged === null || isSameAssignment(this.#nodes, merged)) return;
    this.#nodes = merged;
    this.#schedule.assign(merged);
    for (const { onAssignment } of this.modules.running) onAssignment?.();
    this.#options.logger.info("agent.assigned", { nodes: merged.length });
    this.#saver.saveState();
  }
}
