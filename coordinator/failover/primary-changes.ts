import type { RedisServer } from "../../checks/redis/redis-server.js";
import type { Clock } from "../../common/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logger.js";
import type { NodeRef } from "../../common/model/node.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Replica } from "../log/replica/replica.js";
import { assertAccepted } from "../state/context.js";
import { chosenPrimary } from "../state/failovers.js";
import type { FailoverEnd, FailoverRecord } from "../state/model.js";
import type { Asker } from "../state/requests.js";
import { clusterNodes } from "../state/state.js";
import { judgeCandidate, thoseThatCount } from "./choose.js";
import type { Told } from "./choose.js";
import { startOf } from "./cluster-servers.js";
import type { ClusterServers, Servers } from "./cluster-servers.js";
import { UNATTENDED } from "./due.js";
import { hasOwnData } from "./form.js";
import { followAll, handOver, release } from "./hand-over.js";
import { troubleOf, writelessMs } from "./history.js";
import type { History } from "./history.js";
import type { Leases } from "./leases.js";

export type Change = Pick<FailoverRecord, "cluster" | "from" | "to">;

/** A wait after which others may answer than before. Milliseconds. */
const LONG_MS = 300;

export type PrimaryChangeOptions = {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Has these nodes looked at now: proxies follow what the checks see. */
  readonly look: (nodes: readonly NodeRef[]) => void;
  readonly servers: ClusterServers;
  readonly leases: Leases;
  readonly history: History;
};

/**
 * Carries out changes of primaries. Each is committed before anything is done and when it is over; a new leader finds out
 * from the servers how far it got, and ends it.
 */
export class PrimaryChanges {
  readonly #options: PrimaryChangeOptions;

  constructor(options: PrimaryChangeOptions) {
    this.#options = options;
  }

  /** Begins one, and brings it to its end. @throws ClusterduckError with what kept it from being done. */
  async change(change: Change, { by, requestId }: Asker, servers: Servers): Promise<FailoverRecord> {
    const { replica, clock } = this.#options;
    const chosenMs = clock.monotonicMs();
    this.#options.history.begin(change.cluster, troubleOf(replica.state, change.cluster));
    const { result, position } = await replica.propose({ type: "beginFailover", ...change }, by, requestId);
    assertAccepted(result);
    const begun = replica.state.failovers.get(String(position.index));
    if (begun === undefined) throw new ClusterduckError("CONFLICT", "Another request has done that already");
    return this.#carryOut(begun, servers, chosenMs);
  }

  async #carryOut(begun: FailoverRecord, servers: Servers, chosenMs: number): Promise<FailoverRecord> {
    const { clock, log } = this.#options;
    const { id, cluster, from, to } = begun;
    const next = servers.get(to) as RedisServer;
    const former = from === null ? undefined : servers.get(from);
    const onFollowing = (): void => {
      this.#options.leases.pass(cluster, to, to);
      this.#options.history.add(
        cluster,
        `${from} holds writes back, and follows ${to}, which has all of them`,
      );
    };
    let pauseMs: number | null = null;
    try {
      this.#options.leases.pass(cluster, from, to);
      await this.#options.leases.expect({ cluster, addr: to });
      if (former === undefined) {
        await this.#takeOver(begun, next, servers, chosenMs);
        pauseMs = writelessMs(this.#options.replica.state, cluster, clock.wallMs());
      } else pauseMs = await handOver(former, next, { clock, onFollowing, confirm: () => this.#confirm(id) });
    } catch (thrown) {
      // Whoever leads by now finds out how far it got.
      if (log.leadership().isLeader) {
        await this.#end(id, { isDone: false, note: messageOf(thrown), pauseMs: null });
        await this.#options.history.keep(begun, null);
      }
      throw thrown;
    }
    return this.#settle(begun, pauseMs, servers);
  }

  /** One that stood still may have been deposed meanwhile, and then it leaves the servers alone. */
  async #confirm(id: string): Promise<void> {
    const { replica, log } = this.#options;
    await replica.readBarrier();
    if (!log.leadership().isLeader || replica.state.failovers.get(id)?.end !== null)
      throw new ClusterduckError("CONFLICT", "Another coordinator decides that now");
  }

  /**
   * Nobody hands over: whoever may have led takes no writes any more before the next one does.
   * @param chosenMs When all servers were last asked. The majority that commits it may have been away for long since.
   */
  async #takeOver(
    { id, cluster, to, by }: FailoverRecord,
    next: RedisServer,
    servers: Servers,
    chosenMs: number,
  ): Promise<void> {
    const { clock, replica } = this.#options;
    const { state } = replica;
    const chosen = chosenPrimary(state, cluster);
    const nodes = clusterNodes(state, cluster);
    const mayLead = nodes.filter(
      (node) =>
        node.addr !== to &&
        (node.role === "primary" || node.addr === chosen) &&
        !(node.state === "down" && node.isConclusive),
    );
    const guarded = mayLead.filter((node) => this.#options.leases.isGuarded(node));
    for (const node of mayLead) {
      if (by !== UNATTENDED || guarded.includes(node)) continue;
      const role = await servers
        .get(node.addr)
        ?.role()
        .catch(() => null);
      // Whoever answers that it follows takes none.
      if (role?.kind !== "replica")
        throw new ClusterduckError("CONFLICT", `${node.addr} may still take writes`);
    }
    if (guarded.length > 0) {
      const others = nodes.filter(
        (node) =>
          node.addr !== to && node.role === "replica" && node.state !== "down" && !mayLead.includes(node),
      );
      await partOne([...others.flatMap(({ addr }) => servers.get(addr) ?? []), next]);
      await Promise.all(guarded.map((node) => this.#options.leases.fenced(node)));
      const names = guarded.map(({ addr }) => addr).join(" and ");
      this.#options.history.add(
        cluster,
        `${names} takes no writes any more: the agent beside it sees to that`,
      );
    }
    if (clock.monotonicMs() - chosenMs > LONG_MS) await this.#judgeAgain(cluster, to, servers);
    await this.#confirm(id);
    this.#options.leases.pass(cluster, to, to);
    await next.lead();
  }

  /** @throws ClusterduckError CONFLICT when somebody who has more has come within reach since it was chosen. */
  async #judgeAgain(cluster: string, to: string, servers: Servers): Promise<void> {
    const told = await this.#options.servers.askAgain(cluster, servers);
    // Whoever else leads takes no writes, such as one that loads its data, and nobody waits for that.
    const isFenced = ({ addr, role }: Told): boolean => addr !== to && role?.kind === "primary";
    const nodes = told.map((each) => ({
      ...each,
      role: isFenced(each) ? null : each.role,
      mayLead: false,
    }));
    const choice = judgeCandidate(to, thoseThatCount(nodes, to));
    if (choice.kind === "refused")
      throw new ClusterduckError("CONFLICT", choice.problem, { hint: choice.remedy });
  }

  /** The new one leads, and everybody hears of it before the old one hangs up on its clients: they ask at once. */
  async #settle(
    { id, cluster, from, to }: FailoverRecord,
    pauseMs: number | null,
    servers: Servers,
  ): Promise<FailoverRecord> {
    const { look, replica, logger } = this.#options;
    this.#options.history.add(cluster, `${to} leads`);
    const start = await startOf(servers.get(to));
    const record = await this.#end(id, { isDone: true, note: "", pauseMs, ...start });
    look(clusterNodes(replica.state, cluster));
    const former = from === null ? undefined : servers.get(from);
    if (former !== undefined) {
      await release(former).catch((thrown: unknown) =>
        logger.warn("failover.not_released", { cluster, addr: former.addr, message: messageOf(thrown) }),
      );
      this.#options.history.add(cluster, `${from} has closed the connections of its clients`);
    }
    const others = [...servers.values()].filter((each) => each.addr !== to && each !== former);
    const isStrange = await Promise.all(others.map((each) => hasOwnData(replica.state, cluster, each)));
    const note = await followAll(
      others.filter((_, at) => isStrange[at] !== true),
      to,
    );
    if (servers.size > 2 || note !== "") this.#options.history.add(cluster, note || "all others follow it");
    await this.#options.history.keep(record, former === undefined || pauseMs === null ? null : 0);
    await Promise.all([servers.get(to)?.keepRole(), former?.keepRole()]);
    return record.end === null ? record : { ...record, end: { ...record.end, note } };
  }

  async #end(id: string, end: Omit<FailoverEnd, "atMs">): Promise<FailoverRecord> {
    const { replica, logger } = this.#options;
    const { result } = await replica.propose({ type: "endFailover", id, ...end }, "leader");
    assertAccepted(result);
    const record = replica.state.failovers.get(id) as FailoverRecord;
    const { cluster, from, to } = record;
    logger[end.isDone ? "info" : "warn"](end.isDone ? "failover.done" : "failover.undone", {
      cluster,
      from,
      to,
      ...end,
    });
    return record;
  }

  /**
   * Ends what another coordinator began. The old primary follows before the new one leads: who follows tells how far it got.
   * Resolves with whether somebody else has to be found to lead.
   */
  async finish(begun: FailoverRecord, servers: Servers): Promise<boolean> {
    const { id, cluster, from, to } = begun;
    await this.#confirm(id);
    this.#options.history.begin(cluster, "another coordinator took over");
    const next = servers.get(to);
    const former = from === null ? undefined : servers.get(from);
    const was = await former?.role().catch(() => null);
    const isLeading = (await next?.role().catch(() => null))?.kind === "primary";
    // One that does not answer may take writes.
    const isUntouched = !isLeading && from !== null && was?.kind !== "replica";
    if (next === undefined || isUntouched) {
      await former?.resumeWrites().catch(() => undefined);
      await this.#end(id, { isDone: false, note: "the coordinator that led it ended", pauseMs: null });
      await this.#options.history.keep(begun, null);
      return false;
    }
    if (!isLeading) {
      // It may have lost its data since it was chosen, or another one may be back that has more.
      const problem = await this.#goOn(begun, next, servers);
      if (problem !== "") {
        await this.#confirm(id);
        await this.#end(id, { isDone: false, note: problem, pauseMs: null });
        await this.#options.history.keep(begun, null);
        return true;
      }
    }
    this.#options.leases.pass(cluster, to, to);
    await next.lead();
    if (was?.kind === "primary") await former?.follow(to);
    await this.#settle(begun, null, servers);
    return false;
  }

  /** Up to where the new one may lead. Resolves with why it may not; empty: it may. */
  async #goOn(begun: FailoverRecord, next: RedisServer, servers: Servers): Promise<string> {
    const { id, cluster, from, to } = begun;
    const choice = judgeCandidate(to, await this.#options.servers.ask(cluster, servers));
    if (choice.kind === "refused") return choice.problem;
    if (choice.kind === "unchanged") return `${to} has just started`;
    // By somebody's hand: it takes writes again that the new one lacks.
    if (from !== null && choice.from !== null) return `${choice.from} leads again`;
    const isReady =
      from === null
        ? this.#takeOver(begun, next, servers, this.#options.clock.monotonicMs())
        : this.#confirm(id);
    return isReady.then(
      () => "",
      (thrown: unknown) => {
        // It has just answered, and may have writes that nobody else has: the next attempt shows whether it is gone.
        if (thrown instanceof ClusterduckError && thrown.code === "UNREACHABLE") throw thrown;
        return messageOf(thrown);
      },
    );
  }
}

/**
 * An old primary that no coordinator reaches goes on while all others follow it: so the first that answers stops. The one that is
 * about to lead comes last, for it gets what the old one still takes. @throws ClusterduckError when none does.
 */
async function partOne([first, ...others]: readonly RedisServer[]): Promise<void> {
  await first?.fence().catch((thrown: unknown) => {
    if (others.length === 0) throw thrown;
    return partOne(others);
  });
}
