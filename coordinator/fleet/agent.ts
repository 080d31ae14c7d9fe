import { decodeFileTrouble } from "../../common/wire/file-trouble.js";
import type { FileTrouble } from "../../common/config/file-trouble.js";
import type { ScheduledNode, ObserverOverload } from "../../checks/schedule.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey } from "../../common/model/node.js";
import type { ProxyHealth } from "../../common/model/delivery.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { PoolWord } from "../../common/model/pool.js";
import { encodeNode } from "../../common/wire/assignment.js";
import { decodePoolWords } from "../../common/wire/pool.js";
import { proxyHealthsFromWire } from "../../common/wire/proxy-health.js";
import { fromText, fromDuration, fromUint64, toUint64 } from "../../common/wire/values.js";
import type { Heartbeat, ObservationBatch } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ShownPlace } from "./agent-place.js";
import type { AgentPlace } from "./assignment.js";
import { diffAssignments } from "./assignment.js";
import type { AgentConnection, Response } from "./agent-connection.js";
import type { AgentSession } from "./fleet.js";
import type { AgentHello } from "./agent-hello.js";

/** A probe may begin late, and end a check that it has begun. */
const PROBE_SLACK_MS = 5_000;
/** Replaced ones that are remembered: an agent may be restarted every few seconds for weeks. */
const BOOTS_MAX = 100;
const SURE: ObserverOverload = { level: 0, cause: "", loopDelayP99Ms: 0, cpuPressure: -1 };

/** What this coordinator remembers of one agent, over its connections and restarts. */
export class FleetAgent {
  hello: AgentHello;
  connection: AgentConnection | null = null;
  lostCause = "";
  hasGoneSilent = false;
  selfDoubt: ObserverOverload = SURE;
  fileTrouble: FileTrouble | null = null;
  proxyHealth: ReadonlyMap<string, ProxyHealth> = new Map();
  /** As in `AgentSession`. */
  guards: readonly NodeKey[] | null = null;
  /** Undefined: it has said nothing of them since its start. */
  poolServers: ReadonlyMap<string, PoolWord> | undefined;
  lastHeardMs: number;
  /** Announced as found, and not yet as lost. */
  isFound = false;
  heartbeatIntervalMs = 0;
  /** As in `AgentSession`. */
  certificate: AgentSession["certificate"] | undefined;
  /** Newest batch that was taken. */
  lastSequence = 0;
  /** Boots that a newer one of the same host has replaced: they may not come back while it lives. */
  readonly replacedBoots = new Set<string>();
  /** Observations since the last receipt. */
  #unacknowledged = 0;
  #hasConnected = false;
  #sentRevision = 0;
  #sent: ReadonlyMap<NodeKey, ScheduledNode> = new Map();

  /** Until when it was asked to look at nodes that it does not stand beside. */
  readonly #probesUntilMs = new Map<NodeKey, number>();
  shown: ShownPlace;

  constructor(hello: AgentHello, place: ShownPlace, nowMs: number) {
    this.hello = hello;
    this.shown = place;
    this.lastHeardMs = nowMs;
  }

  /**
   * A new stream of this agent. Returns the newest batch that we have of this boot; 0: we know nothing of
   * it, so the agent tells us how things stand.
   */
  connect(hello: AgentHello, place: ShownPlace, connection: AgentConnection, nowMs: number): number {
    const isSameBoot = hello.bootId === this.hello.bootId;
    const known = isSameBoot && this.#hasConnected ? this.lastSequence : 0;
    if (!isSameBoot) {
      this.#replace(this.hello.bootId);
      // One that has nothing to guard any more never says so.
      this.guards = [];
      this.poolServers = undefined;
    }
    if (known === 0) this.lastSequence = hello.firstSequence - 1;
    // Only who holds exactly what we sent last can be told a difference to it.
    if (!isSameBoot || hello.assignmentRevision !== this.#sentRevision) {
      this.#sentRevision = 0;
      this.#sent = new Map();
    }
    this.hello = hello;
    this.shown = place;
    this.connection = connection;
    this.lostCause = "";
    this.hasGoneSilent = false;
    this.lastHeardMs = nowMs;
    this.#unacknowledged = 0;
    this.#hasConnected = true;
    return known;
  }

  #replace(bootId: string): void {
    this.replacedBoots.add(bootId);
    const [oldest = ""] = this.replacedBoots;
    if (this.replacedBoots.size > BOOTS_MAX) this.replacedBoots.delete(oldest);
  }

  /**
   * The reports of a batch, and how many batches before it never came; null for one that was taken before.
   * @param acknowledgeEvery observations after which a receipt is sent before its time.
   * @throws ClusterduckError INVALID_ARGUMENT
   */
  takeBatch(
    batch: ObservationBatch,
    nowMs: number,
    acknowledgeEvery: number,
  ): { readonly reports: readonly ObservationReport[]; readonly missing: number } | null {
    const sequence = fromUint64(batch.sequence, "a batch's sequence number");
    // Read in any case: what it says may be repeated.
    const reports = this.connection?.observations.read(batch, nowMs) ?? [];
    // Sent again because our receipt was on its way when the last stream broke.
    if (sequence <= this.lastSequence) return null;
    const missing = sequence - this.lastSequence - 1;
    this.lastSequence = sequence;
    this.#unacknowledged += reports.length;
    if (this.#unacknowledged >= acknowledgeEvery) this.acknowledge();
    return { reports, missing };
  }

  /** The receipt that answers a heartbeat is also how the agent knows that we live. @throws as `takeBatch`. */
  takeHeartbeat(heartbeat: Heartbeat): void {
    this.selfDoubt = {
      level: Math.min(8, heartbeat.selfDoubt),
      cause: fromText(heartbeat.selfDoubtCause),
      loopDelayP99Ms: fromDuration(heartbeat.loopDelayP99Ms, "a heartbeat's loop delay"),
      cpuPressure: heartbeat.cpuPressure,
    };
    this.fileTrouble = decodeFileTrouble(heartbeat.fileTrouble, this.lastHeardMs);
    this.proxyHealth = proxyHealthsFromWire(heartbeat.proxies, this.lastHeardMs);
    this.poolServers = decodePoolWords(heartbeat.poolWords);
    this.acknowledge();
  }

  acknowledge(): void {
    this.#unacknowledged = 0;
    this.connection?.acknowledge(this.lastSequence);
  }

  /** The message that brings the agent from what it holds to `work`; null when it holds it already. */
  nextAssignment(work: ReadonlyMap<NodeKey, ScheduledNode>, stateIndex: number): Response | null {
    const isFull = this.#sentRevision === 0;
    const { changed, removed } = diffAssignments(this.#sent, work);
    if (!isFull && changed.length === 0 && removed.length === 0) return null;
    const baseRevision = this.#sentRevision;
    // The state's index, so that the revisions of all coordinators compare; it must grow all the same when
    // an agent that came or went changed our plan, and the state did not.
    this.#sentRevision = Math.max(stateIndex, baseRevision + 1);
    this.#sent = work;
    return {
      message: {
        case: "assignment",
        value: {
          revision: toUint64(this.#sentRevision),
          isFull,
          baseRevision: toUint64(baseRevision),
          nodes: changed.map(encodeNode),
          removed: [...removed],
        },
      },
    };
  }

  /** Whether it was told to check some node of a cluster. */
  checksIn(cluster: string): boolean {
    for (const { node } of this.#sent.values()) if (node.cluster === cluster) return true;
    return false;
  }

  probe(node: ScheduledNode, durationMs: number, nowMs: number): void {
    if (this.connection === null) return;
    for (const [key, untilMs] of this.#probesUntilMs) if (untilMs < nowMs) this.#probesUntilMs.delete(key);
    this.#probesUntilMs.set(nodeKey(node.node), nowMs + durationMs + PROBE_SLACK_MS);
    this.connection.probes.set(nodeKey(node.node), { node, durationMs });
  }

  /** Whether a look at a node at this time was one that it was asked for. */
  isProbing(node: NodeKey, atMs: number): boolean {
    return atMs <= (this.#probesUntilMs.get(node) ?? Number.NEGATIVE_INFINITY);
  }

  place(): AgentPlace {
    return { id: this.hello.id, isConnected: this.connection !== null, ...this.shown };
  }

  session(): AgentSession {
    const { id, bootId, zone, host, labels, version, proxies, commands } = this.hello;
    const { networkIdentity, isCertified, clusters } = this.shown;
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
      lastHeartbeatMs: this.lastHeardMs,
      selfDoubt: this.selfDoubt,
      fileTrouble: this.fileTrouble,
      proxies: proxies.map(({ balancer }) => balancer),
      commands,
      proxyHealth: this.proxyHealth,
      guards: this.guards,
      serverCommands: this.hello.serverCommands,
      updateTimeouts: this.hello.updateTimeouts,
      addresses: this.hello.addresses,
      formerAddresses: this.hello.formerAddresses,
    };
    // Not spread into it, which takes several times as long: thousands are made every second.
    if (clusters !== undefined) session.clusters = clusters;
    if (this.poolServers !== undefined) session.poolServers = this.poolServers;
    if (this.certificate !== undefined) session.certificate = this.certificate;
    return session;
  }
}

/** What listeners know of an agent: another boot, or the same one that tells something new, is found again. */
export function introductionOf(hello: AgentHello): unknown {
  const { bootId, host, zone, labels, version, proxies, commands, serverCommands } = hello;
  const balancers = proxies.map(({ balancer }) => balancer);
  return [bootId, host, zone, labels, version, balancers, commands, serverCommands];
}
