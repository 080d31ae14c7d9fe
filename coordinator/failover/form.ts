import type { Clock } from "../../common/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logger.js";
import { FIRST_CHOICE } from "../../common/model/failover.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Replica } from "../log/replica/replica.js";
import { assertAccepted } from "../state/context.js";
import { allows } from "../state/features.js";
import { chosenPrimary, failoverUnderWay, isStranger, newestFailover } from "../state/failovers.js";
import type { FailoverEnd, NodeRecord, StateView } from "../state/model.js";
import { clusterConfig, clusterNodes, heldStateOf } from "../state/state.js";
import { startOf } from "./cluster-servers.js";
import { firstPrimary, seenFrom, unseen } from "./first-primary.js";
import type { Seen } from "./first-primary.js";
import type { RedisServer } from "../../checks/redis/redis-server.js";

/** A person may have done what was asked for, of which nothing else tells. Milliseconds. */
const AGAIN_MS = 2_000;
/** The same for passwords, of which old connections do not tell, and for replicas that are out of sync anyway. Milliseconds. */
const SELDOM_MS = 10_000;

type Servers = ReadonlyMap<string, RedisServer>;

export type FormationOptions = {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** One thing at a time in a cluster. */
  readonly exclusively: <Result>(
    cluster: string,
    work: (servers: Servers) => Promise<Result>,
  ) => Promise<Result>;
  /** Looks at a cluster again, which also has the others follow whoever was chosen. */
  readonly review: (cluster: string) => void;
};

/** Sees to it that each cluster with `failover: auto` has one primary, which was chosen and committed. */
export class Formation {
  readonly #options: FormationOptions;
  /** By cluster: ends the wait for the next look. */
  readonly #waiting = new Map<string, () => void>();
  readonly #choosing = new Set<string>();
  /** What was last said of it, to say it once. */
  readonly #said = new Map<string, string>();

  constructor(options: FormationOptions) {
    this.#options = options;
  }

  review(cluster: string): void {
    const { replica, log, clock, review } = this.#options;
    this.#waiting.get(cluster)?.();
    this.#waiting.delete(cluster);
    const againMs = log.leadership().isLeader ? nextLookMs(replica.state, cluster) : null;
    if (againMs === null) return;
    this.#waiting.set(
      cluster,
      clock.after(againMs, () => review(cluster)),
    );
    if (isChoiceOpen(replica.state, cluster) && !this.#choosing.has(cluster)) void this.#choose(cluster);
  }

  close(): void {
    for (const cancel of this.#waiting.values()) cancel();
  }

  async #choose(cluster: string): Promise<void> {
    const { exclusively, replica, logger, review } = this.#options;
    this.#choosing.add(cluster);
    const problem = await exclusively(cluster, (servers) => choose(cluster, servers, replica)).catch(
      messageOf,
    );
    this.#choosing.delete(cluster);
    if (problem === "") review(cluster);
    else if (this.#said.get(cluster) !== problem)
      logger.warn("failover.no_primary_chosen", { cluster, message: problem });
    this.#said.set(cluster, problem);
  }
}

/** Resolves with what keeps a person from having a primary there; empty: nothing does. */
async function choose(cluster: string, servers: Servers, replica: Replica): Promise<string> {
  if (!isChoiceOpen(replica.state, cluster)) return "";
  const nodes = [...clusterNodes(replica.state, cluster)].sort(usualFirst);
  const choice = firstPrimary(await Promise.all(nodes.map((node) => see(node, servers.get(node.addr)))));
  // A leader before this one may have ended between the two.
  const left = failoverUnderWay(replica.state, cluster);
  if (left !== undefined && (choice.kind === "open" || choice.addr !== left.to)) {
    const note = "the servers have changed meanwhile";
    const undone = { type: "endFailover", id: left.id, isDone: false, note, pauseMs: null } as const;
    await replica.propose(undone, FIRST_CHOICE);
  }
  if (choice.kind === "open") return `${choice.problem}. ${choice.remedy}`;
  // It may be dead: then one of its replicas takes over.
  const start = await startOf(servers.get(choice.addr));
  const begun = left?.to === choice.addr ? left.id : null;
  await commitChoice(replica, { cluster, addr: choice.addr, why: choice.why, start, begun });
  return "";
}

/** @param begun By a leader before this one; null: nobody has. */
async function commitChoice(
  replica: Pick<Replica, "propose">,
  choice: NodeRef & {
    readonly why: string;
    readonly start: Pick<FailoverEnd, "run">;
    readonly begun: string | null;
  },
): Promise<void> {
  const { cluster, addr, why, start } = choice;
  let id = choice.begun;
  if (id === null) {
    const begin = { type: "beginFailover", cluster, from: null, to: addr } as const;
    const { result, position } = await replica.propose(begin, FIRST_CHOICE);
    assertAccepted(result);
    id = String(position.index);
  }
  const end = { type: "endFailover", id, isDone: true, note: why, pauseMs: null, ...start } as const;
  await replica.propose(end, FIRST_CHOICE);
}

/**
 * A first choice that is still empty gives way to the one server that has come with data: agents tell of their nodes one after the
 * other. Resolves to whether it has.
 */
export async function giveWay(
  replica: Replica,
  cluster: string,
  primary: RedisServer,
  owner: RedisServer,
): Promise<boolean> {
  const isEmpty = async (): Promise<boolean> => !(Number((await primary.facts()).keys) > 0);
  const isFirst = newestFailover(replica.state, cluster)?.by === FIRST_CHOICE;
  if (!isFirst || !(await isEmpty())) return false;
  await primary.fence();
  // Somebody may have written to it meanwhile.
  if (!(await isEmpty())) {
    await primary.lead();
    return false;
  }
  const why = `the only one with data, of which ${primary.addr} had none`;
  await commitChoice(replica, { cluster, addr: owner.addr, why, start: await startOf(owner), begun: null });
  return true;
}

async function see({ addr, role }: NodeRecord, server: RedisServer | undefined): Promise<Seen> {
  try {
    return server === undefined ? unseen(addr, "it is new") : seenFrom(addr, await server.facts());
  } catch (thrown) {
    return unseen(addr, messageOf(thrown), role === "primary");
  }
}

/** Nobody was chosen, or who was is gone. */
export function isChoiceOpen(state: StateView, cluster: string): boolean {
  const config = clusterConfig(state, cluster);
  if (config?.type !== "redis" || config.failover !== "auto" || !allows(state, "formation")) return false;
  const underWay = failoverUnderWay(state, cluster);
  if (underWay !== undefined) return underWay.by === FIRST_CHOICE;
  const chosen = chosenPrimary(state, cluster);
  return chosen === null || !state.nodes.has(nodeKey({ cluster, addr: chosen }));
}

/** Whether a primary has data that nobody else has, and that would be gone if it followed. */
export async function hasOwnData(state: StateView, cluster: string, server: RedisServer): Promise<boolean> {
  const node = state.nodes.get(nodeKey({ cluster, addr: server.addr }));
  if (node === undefined || !isStranger(state, node)) return false;
  // One that does not answer may have some.
  return server.facts().then(
    ({ keys }) => Number(keys) > 0,
    () => true,
  );
}

/** When there may be something to do that no other event tells of; null: there is not. */
function nextLookMs(state: StateView, cluster: string): number | null {
  const config = clusterConfig(state, cluster);
  if (config?.failover !== "auto") return null;
  const chosen = chosenPrimary(state, cluster);
  const nodes = clusterNodes(state, cluster);
  const isStray = (node: NodeRecord): boolean =>
    node.addr !== chosen && node.role !== "replica" && heldStateOf(node) !== "down";
  if (isChoiceOpen(state, cluster) || nodes.some(isStray)) return AGAIN_MS;
  // It may have been told to follow somebody else since.
  const isOutOfSync = (node: NodeRecord): boolean => node.addr !== chosen && node.state === "degraded";
  const isRotated = config.checks.some(
    ({ options }) => Array.isArray(options["password"]) || options["password_file"] !== undefined,
  );
  return isRotated || nodes.some(isOutOfSync) ? SELDOM_MS : null;
}

/** Whom an operator has set aside is the last to be chosen. */
function usualFirst(left: NodeRecord, right: NodeRecord): number {
  return Number(left.overlay !== null) - Number(right.overlay !== null);
}
