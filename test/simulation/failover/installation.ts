/** The simulated programs: servers with a local agent each, and the coordinators. It has no clients, faults or rules. */
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { silentLogger } from "../../../common/logging/logger.js";
import type { LogFields, Logger } from "../../../common/logging/logger.js";
import { VERSION } from "../../../common/version.js";
import { encodeCommand } from "../../../coordinator/state/codec.js";
import type { Command } from "../../../coordinator/state/commands.js";
import { failoverInProgress } from "../../../coordinator/state/failover/failover-records.js";
import { primaryRecord } from "../../../coordinator/state/failover/primary.js";
import { FEATURE_LEVEL } from "../../../coordinator/state/features.js";
import { nodeOf } from "../../support/cluster-config.js";
import { aCheck, aCluster } from "../../support/decision-fixtures.js";
import { SimulatedAgent } from "./agent.js";
import type { SimulatedAgentOptions } from "./agent.js";
import { SimulatedCoordinator } from "./coordinator.js";
import type { SimulatedCoordinatorOptions } from "./coordinator.js";
import type { FailoverNetwork } from "./network.js";
import { SimulatedRedis } from "./redis.js";
import type { RedisEvents } from "./redis.js";
import { TierModel } from "./tier-model.js";

export type FailoverMode = "auto" | "manual" | "observe" | "off";

export const CLUSTER = "cache";
export const CHECKS: readonly CheckConfig[] = [aCheck({ id: "info", type: "info" })];

export type InstallationOptions = Pick<SimulatedCoordinatorOptions, "backUp"> & {
  readonly network: FailoverNetwork;
  readonly addrs: readonly string[];
  /** The zone of each address. */
  readonly zones?: readonly string[];
  /** These are also the coordinators' IDs. A server's host may be among them. */
  readonly coordinatorHosts: readonly string[];
  /** `note` also receives the programs' log events. */
  readonly events: RedisEvents;
  readonly onError?: (fields: LogFields) => void;
  readonly onLease: SimulatedAgentOptions["onLease"];
};

export class SimulatedInstallation {
  readonly servers: readonly SimulatedRedis[];
  /** The server that has each address now. */
  readonly listeners = new Map<string, SimulatedRedis>();
  readonly tier: TierModel;
  readonly agents: readonly SimulatedAgent[];
  readonly coordinators: readonly SimulatedCoordinator[];
  readonly #options: InstallationOptions;

  /** Starts every server as an empty primary, and the cluster with `failover: auto`. */
  constructor(options: InstallationOptions) {
    const { network, addrs, zones = [], coordinatorHosts, events, backUp, onLease } = options;
    this.#options = options;
    const servers = this.listeners;
    for (const addr of addrs) servers.set(addr, new SimulatedRedis(addr, network, servers, events));
    this.servers = [...servers.values()];
    this.tier = new TierModel(coordinatorHosts, network, events.note);
    this.agents = this.servers.map(
      (redis, at) =>
        new SimulatedAgent({
          redis,
          servers,
          cluster: CLUSTER,
          checks: CHECKS,
          network,
          others: addrs.filter((addr) => addr !== redis.addr),
          zone: zones[at] ?? "",
          logger: this.#logger(`agent ${redis.host}`),
          requestLeases: (agent, request, isResting) => {
            for (const coordinator of this.coordinators) coordinator.requestLeases(agent, request, isResting);
          },
          onLease,
        }),
    );
    const { agents } = this;
    this.coordinators = this.tier.members.map(
      (member) =>
        new SimulatedCoordinator({
          member,
          network,
          agents,
          coordinatorOf: (id) =>
            this.coordinators.find((each) => each.member.id === id) as SimulatedCoordinator,
          servers,
          logger: this.#logger(member.id),
          backUp,
        }),
    );
    this.execute({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: VERSION });
    this.execute(this.configCommand({}, "auto"));
  }

  get leader(): SimulatedCoordinator | undefined {
    return this.coordinators.find(({ member }) => member === this.tier.leader);
  }

  /** The state of the coordinator that has applied the most entries. It exists also without a leader. */
  get state() {
    return this.tier.members.reduce((a, b) => (b.state.index > a.state.index ? b : a)).state;
  }

  /** The cluster's current name. */
  get cluster(): string {
    const [node] = this.state.nodes.values();
    return node?.cluster ?? CLUSTER;
  }

  get primaryRecord(): ReturnType<typeof primaryRecord> {
    return primaryRecord(this.state, this.cluster);
  }

  /** Undefined until the coordinators have chosen the first primary. */
  get committedPrimary(): SimulatedRedis | undefined {
    const addr = this.primaryRecord?.to;
    return this.servers.find((redis) => redis.addr === addr);
  }

  /** Why the cluster is not healthy yet. Empty if it is healthy. */
  get unhealthyReason(): string {
    const state = this.tier.leader?.state;
    if (state === undefined) return "the coordinators have no leader";
    const open = failoverInProgress(state, this.cluster);
    if (open !== undefined) return `failover ${open.id} has not ended`;
    const writable = this.servers.filter(({ takesWrites }) => takesWrites);
    const [primary] = writable;
    if (primary === undefined || writable.length > 1) return `${writable.length} servers take writes`;
    const chosen = this.committedPrimary?.addr;
    if (chosen !== primary.addr) return `${primary.addr} takes writes, and ${chosen} was chosen`;
    // Chained replication is accepted.
    const lost = this.servers.find(
      (each) =>
        each !== primary &&
        !each.process.isDead &&
        (each.link !== "connected" || each.replication.id !== primary.replication.id),
    );
    return lost === undefined ? "" : `${lost.addr} replicates from ${lost.primary} (${lost.link})`;
  }

  agentOf(redis: SimulatedRedis): SimulatedAgent {
    return this.agents[this.servers.indexOf(redis)] as SimulatedAgent;
  }

  /** Appends a command to the log, also without a leader. */
  execute(command: Command): void {
    const atMs = Math.round(this.#options.network.clock.wallMs());
    this.tier.append(encodeCommand({ atMs, by: "simulation", command }));
  }

  configCommand(
    policy: Partial<FailoverPolicy>,
    failover: FailoverMode,
    { name = CLUSTER, addrs = this.#options.addrs } = {},
  ): Command {
    const cluster = aCluster({
      name,
      type: "redis",
      ...(failover === "manual" ? {} : { failover }),
      failoverPolicy: { ...CONFIG_DEFAULTS.failover, ...policy },
      checks: CHECKS,
      nodes: addrs.map((addr) => nodeOf(addr)),
    });
    const config = { clusters: { [name]: cluster }, balancers: {} };
    return { type: "applyConfig", config, yaml: "", source: "file", fileHash: "", ifRevision: null };
  }

  #logger(who: string): Logger {
    const { events, onError } = this.#options;
    const write = (event: string, fields?: LogFields): void => events.note(who, event, fields ?? null);
    const logger: Logger = {
      ...silentLogger,
      info: write,
      warn: write,
      error: (event, fields) => {
        onError?.({ who, event, ...fields });
        write(event, fields);
      },
      child: () => logger,
    };
    return logger;
  }
}
