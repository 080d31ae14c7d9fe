import { decodeFileTrouble } from "../../common/wire/file-trouble.js";
import type { FileTrouble } from "../../common/config/files/file-trouble.js";
import type { ScheduledNode, ObserverOverload } from "../../common/model/assignment.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey } from "../../common/model/node.js";
import type { ProxyHealth } from "../../common/model/delivery.js";
import type { ObservationReport } from "../../common/model/observation.js";
import { encodeScheduledNode } from "../../common/wire/assignment.js";
import { proxyHealthsFromWire } from "../../common/wire/proxy-health.js";
import { fromText, fromDuration, fromUint64, toUint64 } from "../../common/wire/values.js";
import type { Heartbeat, ObservationBatch } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { AgentResponse, LinkHooks } from "./agent-link.js";
import type { VerifiedLocation } from "./agent-location.js";
import type { PlannedAgent } from "./assignment.js";
import { diffAssignments } from "./assignment.js";
import type { AgentConnection } from "./agent-connection.js";
import type { AgentSession, AgentFacts } from "./fleet.js";
import type { AgentHello } from "./agent-hello.js";

/** A probe may start late, and it finishes the check that is in flight when its time is up. */
const PROBE_SLACK_MS = 5_000;
/** Bounds memory, because an agent may restart every few seconds for weeks. */
const REPLACED_BOOTS_MAX = 100;
const NOT_OVERLOADED: ObserverOverload = { level: 0, cause: "", loopDelayP99Ms: 0, cpuPressure: -1 };

/** This coordinator's in-memory record of one agent. It outlives the agent's reconnections and restarts. */
export class FleetAgent {
  hello: AgentHello;
  connection: AgentConnection | null = null;
  lostCause = "";
  hasGoneSilent = false;
  wasReset = false;
  selfDoubt: ObserverOverload = NOT_OVERLOADED;
  fileTrouble: FileTrouble | null = null;
  proxyHealth: ReadonlyMap<string, ProxyHealth> = new Map();
  process = {};
  readonly facts: AgentFacts = {};
  lastMessageAtMs: number;
  /** `onFound` was called for this agent, and `onLost` has not been called since. */
  isAnnounced = false;
  heartbeatIntervalMs = 0;
  /** Later than now while the agent may be using a slower heartbeat than `heartbeatIntervalMs`. */
  mayBeSilentUntilMs = -Infinity;
  certificate: AgentSession["certificate"] | undefined;
  /** Sequence number of the newest batch received. */
  lastSequence = 0;
  /** Boot IDs superseded by a newer process on the same host. They may not reconnect while that process is alive. */
  readonly replacedBoots = new Set<string>();
  /** When each suspected copy of this agent first tried to connect. Key: boot ID. */
  readonly #copiesSinceMs = new Map<string, number>();
  /** Number of observations since the last acknowledgement. */
  #unacknowledged = 0;
  #hasConnected = false;
  #sentRevision = 0;
  #sentAssignment: ReadonlyMap<NodeKey, ScheduledNode> = new Map();

  /** For each node that the agent was asked to probe, the time until which its reports are accepted. */
  readonly #probesUntilMs = new Map<NodeKey, number>();
  location: VerifiedLocation;

  constructor(hello: AgentHello, location: VerifiedLocation, nowMs: number) {
    this.hello = hello;
    this.location = location;
    this.lastMessageAtMs = nowMs;
  }

  /**
   * Attaches a new stream. Returns the sequence number of the newest batch received from this boot, or 0 if there is
   * none, which makes the agent report its full state.
   */
  connect(hello: AgentHello, location: VerifiedLocation, connection: AgentConnection, nowMs: number): number {
    const isSameBoot = hello.bootId === this.hello.bootId;
    const receivedSequence = isSameBoot && this.#hasConnected ? this.lastSequence : 0;
    if (!isSameBoot) {
      this.#recordReplacedBoot(this.hello.bootId);
      // An agent that has no servers to fence sends no request that would clear the list.
      this.facts.guards = [];
      this.facts.guardedRunIds = [];
      this.process = {};
      // The problems of the previous process must not be shown until the first heartbeat replaces them.
      this.selfDoubt = NOT_OVERLOADED;
      this.fileTrouble = null;
    }
    if (receivedSequence === 0) this.lastSequence = hello.firstSequence - 1;
    // A diff is only valid if the agent has exactly the assignment that was sent last.
    if (!isSameBoot || hello.assignmentRevision !== this.#sentRevision) {
      this.#sentRevision = 0;
      this.#sentAssignment = new Map();
    }
    this.hello = hello;
    this.location = location;
    this.connection = connection;
    this.lostCause = "";
    this.hasGoneSilent = false;
    this.wasReset = false;
    this.lastMessageAtMs = nowMs;
    this.#unacknowledged = 0;
    this.#hasConnected = true;
    return receivedSequence;
  }

  /** Notes another process with this ID. Returns whether this agent has sent a message since that one first appeared. */
  hasRunAlongside(bootId: string, nowMs: number): boolean {
    const sinceMs = this.#copiesSinceMs.get(bootId) ?? nowMs;
    this.#copiesSinceMs.set(bootId, sinceMs);
    const [oldest = ""] = this.#copiesSinceMs.keys();
    if (this.#copiesSinceMs.size > REPLACED_BOOTS_MAX) this.#copiesSinceMs.delete(oldest);
    return this.lastMessageAtMs > sinceMs;
  }

  /** Connects a module to the open stream, if there is one. */
  attach({ connect }: LinkHooks): void {
    const { connection, hello, location: access, process, facts } = this;
    if (connect === undefined || connection === null) return;
    const { lanes, ended } = connection;
    connection.receivers.push(
      connect({ id: hello.id, hello: hello.wire, access, process, facts, lanes, ended }),
    );
  }

  #recordReplacedBoot(bootId: string): void {
    this.replacedBoots.add(bootId);
    const [oldest = ""] = this.replacedBoots;
    if (this.replacedBoots.size > REPLACED_BOOTS_MAX) this.replacedBoots.delete(oldest);
  }

  /**
   * Returns a batch's reports and the number of batches lost before it, or null if the batch is a duplicate.
   * @param acknowledgeEvery Number of observations that triggers an early acknowledgement.
   * @throws ClusterduckError INVALID_ARGUMENT
   */
  receiveBatch(
    batch: ObservationBatch,
    nowMs: number,
    acknowledgeEvery: number,
  ): { readonly reports: readonly ObservationReport[]; readonly missing: number } | null {
    const sequence = fromUint64(batch.sequence, "a batch's sequence number");
    // A duplicate is decoded too, because later batches may refer to its observations by number.
    const reports = this.connection?.observations.read(batch, nowMs) ?? [];
    // The agent resends a batch if the acknowledgement was in flight when the previous stream broke.
    if (sequence <= this.lastSequence) return null;
    const missing = sequence - this.lastSequence - 1;
    this.lastSequence = sequence;
    this.#unacknowledged += reports.length;
    if (this.#unacknowledged >= acknowledgeEvery) this.acknowledge();
    return { reports, missing };
  }

  /** Stores and acknowledges a heartbeat, which proves this coordinator alive. @throws as `receiveBatch` does. */
  receiveHeartbeat(heartbeat: Heartbeat): void {
    this.selfDoubt = {
      level: Math.min(8, heartbeat.selfDoubt),
      cause: fromText(heartbeat.selfDoubtCause),
      loopDelayP99Ms: fromDuration(heartbeat.loopDelayP99Ms, "a heartbeat's loop delay"),
      cpuPressure: heartbeat.cpuPressure,
    };
    this.fileTrouble = decodeFileTrouble(heartbeat, this.lastMessageAtMs);
    this.proxyHealth = proxyHealthsFromWire(heartbeat.proxies, this.lastMessageAtMs, this.proxyHealth);
    this.acknowledge();
  }

  /** The run IDs of the servers that the agent can fence. Empty for an older agent. */
  get guardedRunIds(): readonly string[] {
    return this.facts.guardedRunIds ?? [];
  }

  acknowledge(): void {
    this.#unacknowledged = 0;
    this.connection?.acknowledge(this.lastSequence);
  }

  /** Builds the message that updates the agent to `assignment`, and records it as sent. Null if nothing changed. */
  nextAssignment(assignment: ReadonlyMap<NodeKey, ScheduledNode>, stateIndex: number): AgentResponse | null {
    const isFull = this.#sentRevision === 0;
    const { changed, removed } = diffAssignments(this.#sentAssignment, assignment);
    if (!isFull && changed.length === 0 && removed.length === 0) return null;
    const baseRevision = this.#sentRevision;
    // The state's index makes revisions comparable between coordinators. The revision must also increase when an agent
    // connects or disconnects, which changes the plan but not the state.
    this.#sentRevision = Math.max(stateIndex, baseRevision + 1);
    this.#sentAssignment = assignment;
    return {
      message: {
        case: "assignment",
        value: {
          revision: toUint64(this.#sentRevision),
          isFull,
          baseRevision: toUint64(baseRevision),
          nodes: changed.map(encodeScheduledNode),
          removed: [...removed],
        },
      },
    };
  }

  get assignedCount(): number {
    return this.#sentAssignment.size;
  }

  /** Whether the agent's assignment includes a node of this cluster. */
  checksNodeIn(cluster: string): boolean {
    for (const { node } of this.#sentAssignment.values()) if (node.cluster === cluster) return true;
    return false;
  }

  probe(node: ScheduledNode, durationMs: number, nowMs: number): void {
    if (this.connection === null) return;
    for (const [key, untilMs] of this.#probesUntilMs) if (untilMs < nowMs) this.#probesUntilMs.delete(key);
    this.#probesUntilMs.set(nodeKey(node.node), nowMs + durationMs + PROBE_SLACK_MS);
    this.connection.probes.set(nodeKey(node.node), { node, durationMs });
  }

  /** Whether a check of this node at `atMs` belongs to a probe that this coordinator requested. */
  isProbing(node: NodeKey, atMs: number): boolean {
    return atMs <= (this.#probesUntilMs.get(node) ?? Number.NEGATIVE_INFINITY);
  }

  toPlannedAgent(): PlannedAgent {
    return { id: this.hello.id, isConnected: this.connection !== null, ...this.location };
  }

  session(): AgentSession {
    const { id, bootId, zone, host, labels, version, proxies, commands } = this.hello;
    const { networkIdentity, isCertified, clusters } = this.location;
    const session: { -readonly [Key in keyof AgentSession]: AgentSession[Key] } = {
      id,
      bootId,
      zone,
      host,
      labels,
      version,
      networkIdentity,
      isCertified,
      isConnected: this.connection !== null,
      lostCause: this.lostCause,
      hasGoneSilent: this.hasGoneSilent,
      wasReset: this.wasReset,
      lastHeartbeatMs: this.lastMessageAtMs,
      selfDoubt: this.selfDoubt,
      fileTrouble: this.fileTrouble,
      discoveryUsage: this.facts.discoveryUsage,
      servesConsul: this.facts.servesConsul ?? false,
      proxies: proxies.map(({ balancer }) => balancer),
      commands,
      proxyHealth: this.proxyHealth,
      guards: this.facts.guards ?? null,
      process: this.process,
      servesSentinel: this.facts.servesSentinel ?? false,
      serverCommands: this.hello.serverCommands,
      updateTimeouts: this.hello.updateTimeouts,
      addresses: this.hello.addresses,
      formerAddresses: this.hello.formerAddresses,
    };
    // Conditional spreads are several times slower, and thousands of sessions are built per second.
    if (clusters !== undefined) session.clusters = clusters;
    if (this.certificate !== undefined) session.certificate = this.certificate;
    return session;
  }
}

/** The fields of a hello that listeners see. If one of them changes, `onFound` is called again. */
export function announcedFieldsOf(hello: AgentHello): unknown {
  const { bootId, host, zone, labels, version, proxies, commands, serverCommands } = hello;
  const balancers = proxies.map(({ balancer }) => balancer);
  return [bootId, host, zone, labels, version, balancers, commands, serverCommands];
}
