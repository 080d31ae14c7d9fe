import { firstRotation } from "../../coordinator/state/nodes/rotation.js";
import { Listeners } from "../../common/async/listeners.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { AppliedEntry, Replica } from "../../coordinator/replica/replica.js";
import type { Command } from "../../coordinator/state/commands.js";
import type { NodeRecord, PanicRecord, StateView } from "../../coordinator/state/model.js";
import type { DeliveryRecord } from "../../coordinator/state/proxies/model.js";

/** A fake of the replicated state, which a test modifies directly. */
export type FakeReplica = Replica & {
  readonly nodes: Map<string, NodeRecord>;
  readonly panics: Map<string, PanicRecord>;
  /** Commands that were proposed, in order. */
  readonly proposed: Command[];
  setBalancers(balancers: readonly BalancerConfig[]): void;
  /** Advances the log index by one and notifies the listeners of the command, without applying it. */
  entry(command: Command): void;
  /** Advances the log index by one and notifies the listeners that a snapshot has replaced the state. */
  installSnapshot(): void;
};

export function fakeReplica(balancers: readonly BalancerConfig[], nodes: readonly NodeRecord[]): FakeReplica {
  const listeners = new Set<(applied: AppliedEntry) => void>();
  const replaced = new Listeners();
  const nodeMap = new Map(nodes.map((node) => [`${node.cluster}/${node.addr}`, node]));
  const panics = new Map<string, PanicRecord>();
  const deliveries = new Map<string, DeliveryRecord>();
  const proposed: Command[] = [];
  let index = 1;
  let current = balancers;
  const state: StateView = {
    clusterId: "test",
    get index() {
      return index;
    },
    term: 1,
    atMs: 0,
    get config() {
      return {
        revision: 1,
        source: "file" as const,
        fileHash: "",
        yaml: "",
        value: {
          clusters: Object.fromEntries(
            current.flatMap((each) => each.clusters).map((name) => [name, clusterOf(name)]),
          ),
          balancers: Object.fromEntries(current.map((each) => [each.name, each])),
        },
      };
    },
    formerConfigs: [],
    nodes: nodeMap,
    agents: new Map(),
    panics,
    events: [],
    cuts: [],
    runs: new Map(),
    deliveries,
    rollouts: new Map(),
    failovers: new Map(),
    incidents: new Map(),
    restarts: new Map(),
    poolServers: new Map(),
    members: new Map(),
    joinSecret: "",
    joinTokens: new Map(),
    joinedAgents: new Map(),
    conditions: new Map(),
    nodeAvailability: new Map(),
    clusterAvailability: new Map(),
    dataGaps: [],
    predictions: [],
    accessTokens: new Map(),
    revokedSessions: new Map(),
    audit: [],
    refusals: [],
    requests: new Map(),
    featureLevel: { level: 0, version: "" },
    leader: null,
    eventsLostTo: 0,
  };
  const entry = (command: Command): void => {
    index++;
    const applied: AppliedEntry = {
      position: { index, term: 1 },
      command,
      result: { isAccepted: true },
      events: [],
    };
    for (const listener of listeners) listener(applied);
  };
  return {
    state,
    nodes: nodeMap,
    panics,
    proposed,
    setBalancers: (next) => (current = next),
    entry,
    installSnapshot: () => {
      index++;
      replaced.notify();
    },
    propose: async (command) => {
      proposed.push(command);
      if (command.type === "recordDelivery") {
        const { delivery } = command;
        deliveries.set(`${delivery.balancer}@${delivery.target}`, { ...delivery, atMs: 0 });
      }
      entry(command);
      return { result: { isAccepted: true }, position: { index, term: 1 } };
    },
    onApplied: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    onReplaced: replaced.add,
    readBarrier: async () => undefined,
  };
}

export function nodeRecord(cluster: string, addr: string, changes: Partial<NodeRecord> = {}): NodeRecord {
  const state = changes.state ?? "healthy";
  return {
    cluster,
    addr,
    attributes: {},
    source: "file",
    declaredBy: null,
    epoch: 1,
    state,
    heldState: state,
    cause: "",
    isConclusive: false,
    sinceMs: 0,
    cutIndex: state === "unknown" ? 0 : 1,
    overlay: null,
    rotation: firstRotation({ state, heldState: state }, 0),
    role: null,
    standby: "",
    zone: "",
    damping: { penalty: 0, atMs: 0 },
    ...changes,
  };
}

function clusterOf(name: string): ClusterConfig {
  const check = {
    id: "tcp",
    type: "tcp" as const,
    options: {},
    everyMs: 1_000,
    timeoutMs: 1_000,
    fall: 3,
    rise: 2,
  };
  return {
    name,
    type: "http",
    nodes: [],
    checks: [check],
    triggers: [],
    passWithoutChecks: false,
    minActiveNodes: 0,
    minSpareNodes: 0,
    purgeUnavailableMs: null,
    policy: { quorum: "majority", isDampingEnabled: true, removalBudget: 0.34, panicThreshold: 0.5 },
  };
}
