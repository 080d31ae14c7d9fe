/** A leader that cannot reach a Redis server passes the leadership to a coordinator that can. */
import { messageOf } from "../../../../common/errors.js";
import type { Logger } from "../../../../common/logging/logger.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { ReplicatedLog } from "../../../../coordinator/log/replicated-log.js";
import { askCoordinators } from "../../readiness/coordinator-checks.js";
import type { CoordinatorProber } from "../../readiness/coordinator-checks.js";
import { hasFreshReport, hasRestarted, isServing } from "../plan/primary-health.js";
import { isLive } from "../view.js";
import type { ClusterView, ServerView } from "../view.js";

/** Quick surveys per server and minute while a cluster has no primary. A successor may be down, or may fail soon afterwards. */
const URGENT_MAX = 3;

type Survey = { readonly addr: string; readonly atMs: number; readonly isUrgent: boolean };
type Reach = { readonly id: string; readonly reached: readonly string[] };

/** Outlives a term as the leader, so that two coordinators that each miss a server do not take turns without pause. */
export class LeaderHandover {
  readonly #log: Pick<ReplicatedLog, "transferLeadership">;
  readonly #logger: Logger;
  readonly #coordinators: CoordinatorProber;
  /** Those of the last minute. */
  #surveys: readonly Survey[] = [];
  readonly #running = new Map<string, Promise<void>>();
  #lastTransfer = { to: "", atMs: -Infinity };
  #successor: (Survey & { readonly id: string }) | undefined;

  constructor(
    log: Pick<ReplicatedLog, "transferLeadership">,
    logger: Logger,
    coordinators: CoordinatorProber,
  ) {
    this.#log = log;
    this.#logger = logger;
    this.#coordinators = coordinators;
  }

  /**
   * Resolves to whether it tried to hand over. Never rejects.
   * @param commitEvidence Records what only this leader has seen, such as the exit of the primary.
   */
  async attempt(
    view: ClusterView,
    signal: AbortSignal,
    commitEvidence: () => Promise<void>,
  ): Promise<boolean> {
    const { name: cluster, servers, primary, nowMs } = view;
    if (view.mode !== "auto" || view.inProgress !== undefined) return false;
    const isUrgent = primary === undefined || !isServing(view, primary);
    this.#surveys = this.#surveys.filter(({ atMs }) => nowMs - atMs < TIMING.calmMs);
    const unseen = servers.filter((server) => mayWorkElsewhere(view, server));
    // The next step may be a promotion that passes over the data of a server that is known to work.
    const hasAllWrites = isLive(primary) && !hasRestarted(view, primary.status);
    const awaited = unseen.filter(
      (each) =>
        !hasAllWrites && hasFreshReport(view, each) && (each !== primary || each.agent?.state !== "leading"),
    );
    const isAwaited = awaited.length > 0;
    const due = (isAwaited ? awaited : unseen).find((each) => this.#isDue(each, nowMs, isUrgent));
    // Otherwise the clusters take turns, because a lost host affects many of them.
    if (due !== undefined && (isAwaited ? !this.#running.has(cluster) : this.#running.size === 0))
      this.#running.set(cluster, this.#survey(view, due, isUrgent, signal));
    if (isAwaited) await this.#running.get(cluster);
    const { addr, atMs = 0, id: to } = this.#successor ?? {};
    if (to === undefined || nowMs - atMs > 3 * TIMING.commandMs || unseen.every((each) => each.addr !== addr))
      return false;
    [this.#successor, this.#lastTransfer] = [undefined, { to, atMs: nowMs }];
    const fields = { cluster, addr, to };
    this.#logger.warn("failover.handing_over", {
      ...fields,
      why: "only the other coordinator reaches this server",
    });
    await commitEvidence()
      .then(() => this.#log.transferLeadership(to))
      .catch((thrown: unknown) =>
        this.#logger.warn("failover.failed", { ...fields, message: messageOf(thrown) }),
      );
    return true;
  }

  #isDue({ addr, probedMs }: ServerView, nowMs: number, isUrgent: boolean): boolean {
    const earlier = this.#surveys.filter((each) => each.addr === addr && each.isUrgent === isUrgent);
    const sinceMs = nowMs - (earlier.at(-1)?.atMs ?? -Infinity);
    // The pause outlasts a transfer that times out, so that this leader can act between attempts.
    if (isUrgent && earlier.length < URGENT_MAX) return sinceMs >= TIMING.absentMs;
    return (
      nowMs - probedMs >= TIMING.secondMs &&
      sinceMs >= TIMING.restartMs &&
      nowMs - this.#lastTransfer.atMs >= TIMING.calmMs
    );
  }

  /** Looks for a coordinator that reaches the server. This one tries again too, because the link may only be flapping. */
  async #survey(
    view: ClusterView,
    server: ServerView,
    isUrgent: boolean,
    signal: AbortSignal,
  ): Promise<void> {
    const survey = { addr: server.addr, atMs: view.nowMs, isUrgent };
    this.#surveys = [...this.#surveys, survey];
    const ownId = this.#coordinators.members()[0]?.id;
    const results = (await askCoordinators(this.#coordinators, view.name, signal))
      .map(({ id, servers }) => ({
        id,
        reached: servers.flatMap(({ addr, failure }) => (failure === "" ? addr : [])),
      }))
      // The last successor has handed back, perhaps because of another cluster.
      .toSorted(
        (left, right) =>
          Number(left.id === this.#lastTransfer.to) - Number(right.id === this.#lastTransfer.to),
      )
      .toSorted((left, right) => right.reached.length - left.reached.length);
    const own = results.find(({ id }) => id === ownId)?.reached ?? [];
    const others = results.filter(({ id, reached }) => id !== ownId && reached.includes(server.addr));
    if (others[0] !== undefined && isWorthwhile(view, server, { own, others, isUrgent }))
      this.#successor = { ...survey, id: others[0].id };
    this.#running.delete(view.name);
  }
}

/** @param others The coordinators that reach the server, best first. */
function isWorthwhile(
  view: ClusterView,
  server: ServerView,
  { own, others, isUrgent }: { own: readonly string[]; others: readonly Reach[]; isUrgent: boolean },
): boolean {
  const { addr, agent, lastStatus } = server;
  // A single server needs a leader only to lift its fence. One on its own host would hide a blocked port.
  // If the agent's reports are missing too, the fault is in this leader's link.
  if (view.servers.length < 2)
    return (
      lastStatus?.role === "fenced" ||
      (!own.includes(addr) && (others.length > 1 || !hasFreshReport(view, server)))
    );
  // Unless the cluster or this server waits for a role, the successor must reach more servers.
  const reached = others[0]?.reached ?? [];
  const isUnsynced =
    server !== view.primary && !server.isForeign && view.evidence?.replicas[addr] === undefined;
  const needsRole = agent?.state === "fenced" || isUnsynced;
  const canAttach = hasFreshReport(view, server) && needsRole && reached.includes(view.primary?.addr ?? "");
  return !own.includes(addr) && reached.length >= own.length + (isUrgent || canAttach ? 0 : 1);
}

/** If the agent reaches the leader, the hosts are connected, and the fault is the server's. */
function mayWorkElsewhere(view: ClusterView, server: ServerView): boolean {
  const { failure, isolation, agent } = server;
  if (failure?.kind !== "silent" || isolation !== undefined) return false;
  return (
    !hasFreshReport(view, server) ||
    (agent?.liveness?.activity === "responsive" && agent.relayedBy !== undefined)
  );
}
