import { RedisServer } from "../../checks/redis/redis-server.js";
import type { RedisServerOptions } from "../../checks/redis/redis-server.js";
import type { Clock } from "../../common/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Replica } from "../log/replica/replica.js";
import { chosenPrimary, isStranger } from "../state/failovers.js";
import type { NodeRef } from "../../common/model/node.js";
import { recordedGuard } from "../state/agents.js";
import type { FailoverEnd, NodeRecord, StateView } from "../state/model.js";
import { clusterConfig, clusterNodes, heldStateOf } from "../state/state.js";
import type { Told } from "./choose.js";
import { isFailedPrimary } from "./due.js";
import type { Leases } from "./leases.js";

export type ClusterServersOptions = {
  readonly replica: Pick<Replica, "state">;
  readonly leases: Leases;
  readonly clock: Clock;
  /** Left out: over the network. */
  readonly connect?: RedisServerOptions["connect"];
};

/** The servers of a cluster, by address. */
export type Servers = ReadonlyMap<string, RedisServer>;

/** Connections to the servers of Redis clusters, for one who changes their roles at a time. */
export class ClusterServers {
  readonly #options: ClusterServersOptions;
  /** Clusters that are worked on. */
  readonly #busy = new Map<string, Promise<unknown>>();

  constructor(options: ClusterServersOptions) {
    this.#options = options;
  }

  isBusy(cluster: string): boolean {
    return this.#busy.has(cluster);
  }

  /**
   * Waits for its turn, and ends the connections afterwards.
   * @param isPatient Also those that do not seem to live get time to answer: a busy machine needs it.
   * @throws ClusterduckError CONFLICT for a cluster whose roles are not ours, and what `work` throws.
   */
  async exclusively<Result>(
    cluster: string,
    work: (servers: Servers) => Promise<Result>,
    isPatient = false,
  ): Promise<Result> {
    while (this.#busy.has(cluster)) await this.#busy.get(cluster)?.catch(() => undefined);
    const { replica, leases } = this.#options;
    const config = clusterConfig(replica.state, cluster);
    if (config?.type !== "redis") {
      const message = `Cluster "${cluster}" has no primary: only Redis nodes have roles`;
      throw new ClusterduckError("CONFLICT", message);
    }
    if (config.failover === "off")
      throw new ClusterduckError("CONFLICT", `Roles in cluster "${cluster}" are left to others`, {
        hint: "Remove `failover: off` from its configuration",
      });
    const servers = this.#serversOf(cluster, () => isPatient);
    const done = work(servers).finally(() => {
      this.#busy.delete(cluster);
      // However it ended, also where another coordinator leads by now: this one may lead again.
      leases.settled(cluster);
      for (const server of servers.values()) server.close();
    });
    this.#busy.set(cluster, done);
    return done;
  }

  /** What each of them says of itself, as far as it could lead. */
  ask(cluster: string, servers: Servers): Promise<readonly Told[]> {
    const { replica, leases } = this.#options;
    const nodes = clusterNodes(replica.state, cluster);
    const addr = chosenPrimary(replica.state, cluster) ?? "";
    const last = zoneOf(replica.state, { cluster, addr });
    return Promise.all(
      nodes.map(async (node) => {
        const isNear = last !== "" && zoneOf(replica.state, node) === last;
        const told = { ...(await tell(node, servers.get(node.addr) as RedisServer, addr)), isNear };
        if (told.role?.kind === "primary" && isStranger(replica.state, node))
          return { ...told, role: null, problem: "it has never followed the primary of this cluster" };
        if (told.role?.kind !== "replica") return told;
        await leases.heard(node);
        if (leases.canLead(node)) return told;
        const problem = "its agent does not hear this coordinator, and would keep it from taking writes";
        return { ...told, role: null, problem };
      }),
    );
  }

  /** Whether a node answers this coordinator. */
  async answers(node: NodeRef): Promise<boolean> {
    const server = this.#serverAt(node, false);
    try {
      await server.role();
      return true;
    } catch {
      return false;
    } finally {
      server.close();
    }
  }

  /** As `ask`, over connections of its own: one that did not answer has lost the others. */
  async askAgain(cluster: string, asked: Servers): Promise<readonly Told[]> {
    const servers = this.#serversOf(cluster, (addr) => asked.get(addr)?.hasAnswered === true);
    try {
      return await this.ask(cluster, servers);
    } finally {
      for (const server of servers.values()) server.close();
    }
  }

  #serversOf(cluster: string, isPatient: (addr: string) => boolean): Servers {
    const { replica } = this.#options;
    return new Map(
      clusterNodes(replica.state, cluster).map((node) => {
        const { addr } = node;
        // Nobody waits for whom they replace. Any other may have the newest data, though it is slow or out of sync.
        const isSilent = !isPatient(addr) && isFailedPrimary(replica.state, node);
        return [addr, this.#serverAt(node, isSilent)];
      }),
    );
  }

  #serverAt({ cluster, addr }: NodeRef, isSilent: boolean): RedisServer {
    const { replica, clock, connect } = this.#options;
    const checks = clusterConfig(replica.state, cluster)?.checks ?? [];
    return new RedisServer({ checks, addr, clock, isSilent, connect });
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#busy.values());
  }
}

/** Which start of a server is chosen, for the record; nothing where it does not say. */
export async function startOf(server: RedisServer | undefined): Promise<Pick<FailoverEnd, "run">> {
  const run = await server?.run().catch(() => undefined);
  return run === undefined ? {} : { run };
}

/** Empty: no agent that guards it has told one. */
function zoneOf(state: StateView, node: NodeRef): string {
  return state.agents.get(recordedGuard(state, node) ?? "")?.zone ?? "";
}

/** @param chosen It may lead before any check has seen that. */
async function tell(node: NodeRecord, server: RedisServer, chosen: string): Promise<Told> {
  const mayLead = (node.role === "primary" || node.addr === chosen) && heldStateOf(node) !== "down";
  const { addr } = node;
  try {
    return { addr, ...(await server.standing()), problem: "", mayLead };
  } catch (thrown) {
    return {
      addr,
      role: null,
      priority: 0,
      problem: messageOf(thrown),
      mayLead,
    };
  }
}
