import { join } from "node:path";
import type { Schedule } from "./checks/schedule.js";
import type { AgentConfig } from "../common/config/schema/agent.js";
import { ClusterduckError } from "../common/errors.js";
import { nodeKey } from "../common/model/node.js";
import { COMMIT, VERSION } from "../common/version.js";
import type { Welcome } from "../proto/gen/clusterduck/v1/agent_pb.js";
import { AgentAddressWatch } from "./address-history.js";
import { isSameAssignment, mergeAssignments } from "./stream/assignments.js";
import { reloadActionFor } from "./config-change.js";
import { CoordinatorStreams } from "./stream/coordinators.js";
import { agentIdentity } from "./identity.js";
import { LocalProxies } from "./proxies/local-proxies.js";
import type { AgentDeps } from "./dependencies.js";
import { StateSaver } from "./state-saver.js";
import type { AgentState, StateStore } from "./state-store.js";
import type { StreamSession } from "./stream/stream-session.js";
import { CoordinatorStream } from "./stream/stream.js";
import type { StreamHandlers } from "./stream/stream.js";
import { TriggerRuns } from "./trigger-runs.js";
import { AgentModuleRunner } from "./module-runner.js";
import { AgentDeclaredNodes } from "./sources/declared-nodes.js";
import { AgentSelfReport } from "./self-report.js";
import type { AgentCore } from "./module.js";

/** Connects the agent's components to each other and to the coordinators' streams. `run-agent.ts` starts it. */
export class Agent {
  readonly modules: AgentModuleRunner;
  readonly report: AgentSelfReport;
  readonly #options: AgentDeps;
  readonly #identity;
  readonly #saver: StateSaver;
  readonly #schedule: Schedule;
  readonly #coordinators: CoordinatorStreams;
  readonly #proxies: LocalProxies;
  readonly #triggerRuns: TriggerRuns;
  readonly #declared: AgentDeclaredNodes;
  readonly #addresses: AgentAddressWatch;
  #config: AgentConfig;
  #state: AgentState;

  constructor(options: AgentDeps, store: StateStore, state: AgentState) {
    const { config, clock, random, logger, connect } = options;
    const broadcast = (send: (session: StreamSession) => void) => this.#coordinators.sessions().forEach(send);
    const base = (name: string) => ({ clock, random, logger: logger.child(name), stateDir: config.stateDir });
    this.#options = options;
    this.#config = config;
    this.#state = state;
    this.#addresses = new AgentAddressWatch(state.addresses, (addresses) => {
      this.#state = { ...this.#state, addresses };
      // The first welcome from a coordinator saves the addresses. Until then the state directory stays empty.
      if (this.#state.clusterId !== "") this.#saver.saveState();
    });
    this.#identity = agentIdentity(config, VERSION);
    this.#saver = new StateSaver({
      store,
      clock,
      logger,
      state: () => ({
        ...this.#state,
        ...this.modules.stored(),
        coordinators: this.#coordinators.discovered(),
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
    const core: AgentCore = {
      clock,
      random,
      logger,
      identity: this.#identity,
      store,
      startedMs: clock.monotonicMs(),
      schedule: this.#schedule,
      saver: this.#saver,
      coordinators: this.#coordinators,
      config: () => this.#config,
      state: () => this.#state,
      findNode: (key) => this.#state.nodes.find(({ node }) => nodeKey(node) === key) ?? null,
    };
    this.modules = new AgentModuleRunner(options.modules, core);
    this.#declared = new AgentDeclaredNodes({
      clock,
      logger,
      coordinators: this.#coordinators,
      config: () => this.#config,
      assigned: () => this.#state.nodes,
      watchSource: (source, context) => this.modules.watchSource(source, context),
    });
    this.report = new AgentSelfReport({
      core,
      schedule: this.#schedule,
      proxies: this.#proxies,
      declared: this.#declared,
      modules: this.modules,
      fileTrouble: options.fileTrouble,
    });
    this.#coordinators.configure(config.coordinators);
    this.#coordinators.remember(state.coordinators);
  }

  async run(): Promise<void> {
    const { clock, logger, config, signal, onStarted } = this.#options;
    const { id, bootId, version } = this.#identity;
    try {
      this.#addresses.update();
      this.#schedule.assign(this.#state.nodes);
      this.modules.start();
      this.#declared.configure();
      await this.#proxies.dispatcher.observeAll();
      await this.#triggerRuns.load();
      logger.info("agent.started", {
        agent: id,
        boot: bootId,
        version,
        commit: COMMIT,
        nodes: this.#state.nodes.length,
        coordinators: config.coordinators,
      });
      onStarted?.({
        reconfigure: (next) => this.#reconfigure(next),
        isRestartRisky: () => this.modules.running.some((hooks) => hooks.isRestartRisky?.()),
        reconnect: (address) => this.#coordinators.resendHello(address),
        hasLeader: () => this.#coordinators.hasLeader,
        clusterId: () => this.#state.clusterId,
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

  #streamHandlers(): StreamHandlers {
    const { dispatcher } = this.#proxies;
    return {
      hello: () => this.report.hello(),
      heartbeat: () => this.report.heartbeat(),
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

  /**
   * Adopts the installation ID of the first coordinator that welcomes the agent.
   * @throws ClusterduckError CONFLICT for a coordinator of another installation.
   */
  #onWelcome(address: string, welcome: Welcome): void {
    if (this.#state.clusterId !== "" && welcome.clusterId !== this.#state.clusterId) {
      throw new ClusterduckError(
        "CONFLICT",
        `The coordinator at ${address} belongs to installation ${welcome.clusterId}, but this agent belongs to installation ${this.#state.clusterId}`,
        {
          hint: `To move the agent to these coordinators, stop it and run duck-agent join, or move "${this.#options.config.stateDir}" away`,
        },
      );
    }
    this.#coordinators.onWelcome(address, welcome);
    if (this.#state.clusterId === welcome.clusterId) return;
    this.#state = { ...this.#state, clusterId: welcome.clusterId };
    this.#saver.saveState();
  }

  /** Merges the coordinators' assignments and, if the result differs, applies and saves it. */
  #applyAssignments(): void {
    const merged = mergeAssignments(this.#coordinators.streams());
    // The saved assignment applies until a coordinator sends one.
    if (merged === null || isSameAssignment(this.#state.nodes, merged)) return;
    this.#state = { ...this.#state, nodes: merged };
    this.#schedule.assign(merged);
    for (const { onAssignment } of this.modules.running) onAssignment?.();
    this.#options.logger.info("agent.assigned", { nodes: merged.length });
    this.#saver.saveState();
  }
}
