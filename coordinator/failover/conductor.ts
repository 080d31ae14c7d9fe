import type { RedisServer, RedisServerOptions } from "../../checks/redis/redis-server.js";
import type { Clock } from "../../common/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logger.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../common/model/node.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Replica } from "../log/replica/replica.js";
import type { Fleet } from "../observe/fleet.js";
import { chosenPrimary, failoverUnderWay, newestFailover } from "../state/failovers.js";
import { allows } from "../state/features.js";
import type { FailoverRecord } from "../state/model.js";
import type { Asker } from "../state/requests.js";
import { clusterNodes } from "../state/state.js";
import { align } from "./align.js";
import { bestCandidate, judgeCandidate } from "./choose.js";
import type { Told } from "./choose.js";
import { ClusterServers } from "./cluster-servers.js";
import type { Servers } from "./cluster-servers.js";
import { UNATTENDED, replacementDueMs } from "./due.js";
import { Formation, giveWay, isChoiceOpen } from "./form.js";
import { DrainedPrimaries, isLeaving } from "./drained-primaries.js";
import { History } from "./history.js";
import { Leases } from "./leases.js";
import { PrimaryChanges } from "./primary-changes.js";
import type { Change } from "./primary-changes.js";

export type FailoverOptions = {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Has these nodes looked at now: proxies follow what the checks see. */
  readonly look: (nodes: readonly NodeRef[]) => void;
  readonly fleet: Pick<Fleet, "lease" | "listen">;
  /** Left out: over the network. */
  readonly connect?: RedisServerOptions["connect"];
};

/** Between two attempts to end a time in which nobody may take writes. Milliseconds. */
const RETRY_MS = 1_000;

/** Sees to it, while this coordinator leads, that each Redis cluster has the primary that was decided on, and all others follow it. */
export class Failovers {
  readonly #options: FailoverOptions;
  readonly #unsubscribe: readonly (() => void)[];
  readonly #leases: Leases;
  readonly #servers: ClusterServers;
  readonly #changes: PrimaryChanges;
  /** Ends the wait for the time of the next unattended failover, by cluster. */
  readonly #waiting = new Map<string, () => void>();
  /** Ends the wait for another attempt, by cluster. */
  readonly #retrying = new Map<string, () => void>();
  /** When nodes that are astray were last looked after, as long as that is not long ago. Monotonic milliseconds. */
  readonly #mendedMs = new Map<NodeKey, number>();
  /** Clusters in which nobody can take over, of which was told. */
  readonly #stuck = new Set<string>();
  /** What keeps clusters from being as it was decided: told once, as long as it stays the same. */
  readonly #unaligned = new Map<string, string>();
  readonly #formation: Formation;
  readonly #history: History;
  readonly #drained: DrainedPrimaries;

  constructor(options: FailoverOptions) {
    const { replica, log } = options;
    this.#options = options;
    this.#leases = new Leases({
      ...options,
      onAstray: (node) => this.#mend(node),
      answers: (node) => this.#servers.answers(node),
    });
    this.#history = new History(options);
    this.#servers = new ClusterServers({ ...options, leases: this.#leases });
    const parts = { leases: this.#leases, servers: this.#servers, history: this.#history };
    this.#changes = new PrimaryChanges({ ...options, ...parts });
    this.#formation = new Formation({
      ...options,
      exclusively: (cluster, work) => this.#servers.exclusively(cluster, work, true),
      review: (cluster) => this.#review(cluster),
    });
    this.#drained = new DrainedPrimaries({ ...options, leave: (node, by) => this.#leave(node, by) });
    this.#unsubscribe = [
      // What the leader before did not bring to its end, and what has happened since.
      log.onLeadership(({ isLeader }) => {
        if (isLeader) this.#reviewAll();
      }),
      replica.onApplied(({ command, result }) => {
        if (!result.isAccepted || !log.leadership().isLeader) return;
        // Such as `failover: auto` in a cluster whose nodes are as they were.
        if (command?.type === "applyConfig" || command?.type === "undrainAgent") this.#reviewAll();
        // What an operator has set aside is left alone until then.
        if (command?.type === "setOverlay") this.#review(command.node.cluster);
        // Whoever has just been deposed may still ask for one, and not carry it out.
        if (command?.type === "beginFailover") this.#review(command.cluster);
        if (command?.type !== "cut") return;
        const clusters = new Set(command.transitions.map(({ node }) => node.cluster));
        for (const cluster of clusters) this.#review(cluster);
      }),
    ];
  }

  /**
   * Makes a node the primary of its cluster. Resolves when it is over; null: it is the primary already.
   * @throws ClusterduckError CONFLICT, UNREACHABLE with what would work; nothing is changed then.
   */
  async promote({ cluster, addr: to }: NodeRef, asker: Asker): Promise<FailoverRecord | null> {
    return this.#servers.exclusively(cluster, async (servers) => {
      const change = await this.#judge(cluster, to, servers);
      return change === null ? null : this.#changes.change(change, asker, servers);
    });
  }

  /** What `promote` would do now; null: nothing. @throws as `promote`. */
  async preview({ cluster, addr }: NodeRef): Promise<Change | null> {
    return this.#servers.exclusively(cluster, (servers) => this.#judge(cluster, addr, servers));
  }

  async #judge(cluster: string, to: string, servers: Servers): Promise<Change | null> {
    const choice = judgeCandidate(to, await this.#servers.ask(cluster, servers));
    if (choice.kind === "refused")
      throw new ClusterduckError("CONFLICT", `Cannot promote ${to}: ${choice.problem}`, {
        hint: choice.remedy,
      });
    return choice.kind === "unchanged" ? null : { cluster, from: choice.from, to };
  }

  /** Has another one lead, unless the node does not any more. @throws as `promote`. */
  async #leave({ cluster, addr }: NodeRef, by: string): Promise<void> {
    const { state } = this.#options.replica;
    await this.#servers.exclusively(cluster, async (servers) => {
      const told = await this.#servers.ask(cluster, servers);
      const own = told.find((each) => each.addr === addr);
      if (own?.role === null)
        throw new ClusterduckError("CONFLICT", `${addr} does not answer: ${own.problem}`);
      if (own?.role.kind !== "primary") return;
      const nodes = told.filter(
        (each) => each === own || !isLeaving(state, nodeKey({ cluster, addr: each.addr })),
      );
      const to = bestCandidate(nodes, null);
      if (to === null)
        throw new ClusterduckError("CONFLICT", `No replica elsewhere is in sync with ${addr} and may lead`);
      await this.#changes.change({ cluster, from: addr, to }, { by, requestId: "" }, servers);
    });
  }

  async close(): Promise<void> {
    this.#drained.close();
    this.#formation.close();
    for (const cancel of [...this.#waiting.values(), ...this.#retrying.values()]) cancel();
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#leases.close();
    await this.#servers.close();
  }

  #reviewAll(): void {
    const clusters = Object.values(this.#options.replica.state.config.value.clusters);
    for (const { name, type } of clusters) if (type === "redis") this.#review(name);
  }

  /** What is to be done about a cluster, whoever has asked for it, or nobody. */
  #review(cluster: string): void {
    const { replica, clock, log } = this.#options;
    const { state } = replica;
    this.#formation.review(cluster);
    if (isChoiceOpen(state, cluster)) return;
    const isGuarded = (node: NodeRef): boolean => this.#leases.isGuarded(node);
    const dueMs = allows(state, "failovers") ? replacementDueMs(state, cluster, isGuarded) : null;
    const isUnderWay = failoverUnderWay(state, cluster) !== undefined;
    // Nobody can follow a primary that is gone.
    const chosen = chosenPrimary(state, cluster);
    const primary = chosen === null ? undefined : state.nodes.get(nodeKey({ cluster, addr: chosen }));
    if (isUnderWay || (primary !== undefined && primary.state !== "down")) this.#align(cluster);
    if (dueMs === null || this.#waiting.has(cluster)) return;
    const cancel = clock.after(Math.max(0, dueMs - clock.wallMs()), () => {
      this.#waiting.delete(cluster);
      if (log.leadership().isLeader && replacementDueMs(state, cluster, isGuarded) !== null)
        this.#replace(cluster);
    });
    this.#waiting.set(cluster, cancel);
  }

  /** A node is astray. It is to follow the chosen primary; and if it is that one, somebody has to lead. */
  #mend(node: NodeRef): void {
    const { cluster, addr } = node;
    const { replica, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const [key, mendedMs] of this.#mendedMs)
      if (nowMs - mendedMs >= RETRY_MS) this.#mendedMs.delete(key);
    if (this.#servers.isBusy(cluster) || this.#mendedMs.has(nodeKey(node))) return;
    this.#mendedMs.set(nodeKey(node), nowMs);
    if (chosenPrimary(replica.state, cluster) === addr) this.#replace(cluster);
    else this.#align(cluster);
  }

  #replace(cluster: string): void {
    const isPatient = this.#stuck.has(cluster);
    this.#servers
      .exclusively(cluster, (servers) => this.#replaceAmong(cluster, servers), isPatient)
      .catch((thrown: unknown) => {
        this.#options.logger.error("failover.failed", { cluster, message: messageOf(thrown) });
        this.#again(cluster);
      });
  }

  /** @param usurper It leads, and is not to. */
  async #replaceAmong(cluster: string, servers: Servers, usurper = ""): Promise<void> {
    const { logger, replica } = this.#options;
    const open = await this.#leftOpen(cluster);
    if (open !== undefined) return this.#finish(open, servers);
    const told = await this.#servers.ask(cluster, servers);
    const leaders = told.filter(({ role }) => role?.kind === "primary").map(({ addr }) => addr);
    const chosen = chosenPrimary(replica.state, cluster);
    // Whom it has replaced may be back, and lead until it follows.
    const leading = leaders.find((addr) => addr === chosen) ?? leaders[0] ?? null;
    const distress = leading === null ? null : await servers.get(leading)?.distress();
    // It is back, or it is well enough.
    if (distress === "") return;
    // Nobody waits for its data: the others have them.
    const isAbsent = ({ addr }: Told): boolean =>
      addr === usurper || (addr === leading && distress === "loading");
    const nodes = told.map((each) => (isAbsent(each) ? { ...each, role: null, mayLead: false } : each));
    const from = distress === "loading" ? null : leading;
    const to = bestCandidate(nodes, from === null ? chosen : null);
    if (to === null) {
      if (!this.#stuck.has(cluster)) logger.error("failover.impossible", { cluster, nodes });
      this.#stuck.add(cluster);
      // Perhaps it was this coordinator that heard nobody.
      return this.#again(cluster);
    }
    this.#stuck.delete(cluster);
    await this.#changes.change({ cluster, from, to }, { by: UNATTENDED, requestId: "" }, servers);
  }

  /**
   * Brings a cluster to what was decided: a failover that was broken off goes on if its new primary may lead already, and
   * whoever has come back as a primary, or follows somebody else, follows the one that was chosen.
   */
  #align(cluster: string): void {
    const { logger, replica } = this.#options;
    // Whoever is at it may have given up on a node that has just come back.
    if (this.#servers.isBusy(cluster)) return this.#again(cluster);
    this.#servers
      .exclusively(cluster, async (servers) => {
        const open = await this.#leftOpen(cluster);
        const { state } = replica;
        if (open !== undefined) return this.#finish(open, servers);
        const chosen = chosenPrimary(state, cluster);
        const primary = chosen === null ? undefined : servers.get(chosen);
        if (primary === undefined || (await primary.role()).kind !== "primary") return;
        if (await this.#hasStartedSince(cluster, primary)) {
          // As the agent beside it is about to do. Its replicas have what it had, whatever it has taken since.
          if ((await primary.distress()) !== "loading") await primary.fence();
          return this.#replaceAmong(cluster, servers, primary.addr);
        }
        const parts = { ...this.#options, history: this.#history };
        const [owner, ...others] = await align(cluster, primary, servers, parts);
        const isAlone = owner !== undefined && others.length === 0;
        if (isAlone && (await giveWay(replica, cluster, primary, owner))) this.#again(cluster);
      })
      .then(
        () => void this.#unaligned.delete(cluster),
        (thrown: unknown) => {
          const message = messageOf(thrown);
          if (this.#unaligned.get(cluster) !== message)
            logger.warn("failover.not_aligned", { cluster, message });
          this.#unaligned.set(cluster, message);
          if (failoverUnderWay(replica.state, cluster) !== undefined) this.#again(cluster);
        },
      );
  }

  /**
   * Whether a primary is another start of its server than the one that was chosen, where agents keep replicas from copying
   * that. Its own agent need not be there: on a host that boots, Redis may come first.
   */
  async #hasStartedSince(cluster: string, primary: RedisServer): Promise<boolean> {
    const { state } = this.#options.replica;
    const chosen = newestFailover(state, cluster);
    const isGuarded = clusterNodes(state, cluster).some((node) => this.#leases.isGuarded(node));
    if (chosen?.run === undefined || !isGuarded) return false;
    return (await primary.run()) !== chosen.run;
  }

  /** A change that nobody carries out. The leader before may have ended it by an entry that this one has yet to apply. */
  async #leftOpen(cluster: string): Promise<FailoverRecord | undefined> {
    const { replica } = this.#options;
    if (failoverUnderWay(replica.state, cluster) !== undefined) await replica.readBarrier();
    return failoverUnderWay(replica.state, cluster);
  }

  async #finish(open: FailoverRecord, servers: Servers): Promise<void> {
    if (await this.#changes.finish(open, servers)) this.#replace(open.cluster);
  }

  /** Whatever an earlier leader began comes to its end, however often that takes an attempt. */
  #again(cluster: string): void {
    const { clock, log } = this.#options;
    if (this.#retrying.has(cluster)) return;
    const cancel = clock.after(RETRY_MS, () => {
      this.#retrying.delete(cluster);
      if (log.leadership().isLeader) this.#review(cluster);
    });
    this.#retrying.set(cluster, cancel);
  }
}
