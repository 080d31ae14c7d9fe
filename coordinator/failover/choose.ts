/**
 * Whether a node can take over from its cluster's primary, by what all of them say of themselves. Pure.
 */
import { NOBODY_ADDR } from "../../checks/redis/redis-server.js";
import type { Standing } from "../../checks/redis/redis-server.js";
import type { RedisRole } from "../../redis/role.js";

/** What a node answered when it was asked for its role, or why it did not. */
export type Told = Omit<Standing, "role"> & {
  readonly addr: string;
  readonly role: RedisRole | null;
  /** Empty where it answered. */
  readonly problem: string;
  /** It was the primary when it was last heard of, and nobody has shown that it died. */
  readonly mayLead: boolean;
  /** In the zone of the last primary, by the agents beside them. Left out: no. */
  readonly isNear?: boolean;
};

export type Choice =
  /** `from` null: no primary is left that could hand over. */
  | { readonly kind: "possible"; readonly from: string | null }
  | { readonly kind: "unchanged" }
  | { readonly kind: "refused"; readonly problem: string; readonly remedy: string };

export function judgeCandidate(to: string, nodes: readonly Told[]): Choice {
  const candidate = nodes.find(({ addr }) => addr === to);
  const primaries = nodes.filter(({ role }) => role?.kind === "primary").map(({ addr }) => addr);
  const [from = null, second] = primaries;
  if (candidate === undefined || candidate.role === null) {
    // Not only silence: another primary's data, or an agent that would keep it from taking writes.
    const why = candidate === undefined ? "" : `: ${candidate.problem}`;
    const isAlone = nodes.length > 1 && nodes.every(({ role: told }) => told === null);
    return refuse(
      `${to} cannot lead now${why}`,
      isAlone
        ? "None of them answers this coordinator. Where they run, have another one lead: duckctl coordinators transfer-leader"
        : "Promote one that can: duckctl status says what is wrong with this one",
    );
  }
  if (second !== undefined) {
    const problem = `${primaries.join(" and ")} are all primaries, and each may have writes that the others lack`;
    return refuse(
      problem,
      "Decide whose data count, and have the others follow it: redis-cli REPLICAOF HOST PORT",
    );
  }
  if (from === to) return { kind: "unchanged" };
  const { role } = candidate;
  if (role.kind !== "replica") return refuse(`${to} is no replica, but ${wordOf(role)}`, "Promote a replica");
  if (from !== null) {
    return role.link === "connected"
      ? { kind: "possible", from }
      : refuse(
          `${to} is not in sync with its primary (${role.link})`,
          "Wait until it is, or promote another one",
        );
  }
  const hidden = nodes.find((each) => each.role === null && each.mayLead);
  if (hidden !== undefined) {
    const problem = `${hidden.addr} may still be the primary, though this coordinator cannot ask it: ${hidden.problem}`;
    return refuse(problem, "Stop it first, or wait until it is found to be down");
  }
  // Offsets go on when another one leads, and a server remembers only the last time that happened: so they count whatever
  // the replication ids say.
  const ahead = nodes
    .filter((each) => offsetOf(each) > offsetOf(candidate))
    .sort((left, right) => offsetOf(right) - offsetOf(left))[0];
  if (ahead === undefined) return { kind: "possible", from: null };
  const bytes = offsetOf(ahead) - role.offset;
  return refuse(
    bytes > 0
      ? `${ahead.addr} has ${bytes} bytes that ${to} lacks`
      : `${ahead.addr} may have data that ${to}, which ${candidate.isEmpty === true ? "is empty" : "has just started"}, lacks`,
    `Promote ${ahead.addr}, or stop it if its data do not count`,
  );
}

/**
 * Who is to take over from a primary that died: the one that has most of its data. Of several the one that was chosen before,
 * should it be back and follow nobody; then whoever wishes it most, and is near its clients. Null: nobody can.
 */
export function bestCandidate(nodes: readonly Told[], chosen: string | null): string | null {
  const wish = ({ addr, priority }: Told): number => (addr === chosen ? 0 : priority);
  const counted = thoseThatCount(nodes, chosen);
  const candidates = counted
    .filter(({ role }) => role?.kind === "replica")
    .sort(
      (left, right) =>
        offsetOf(right) - offsetOf(left) ||
        wish(left) - wish(right) ||
        Number(right.isNear ?? false) - Number(left.isNear ?? false) ||
        (left.addr < right.addr ? -1 : 1),
    );
  return candidates.find(({ addr }) => judgeCandidate(addr, counted).kind === "possible")?.addr ?? null;
}

/** Who never leads unattended keeps nobody else from it, whatever it has that others lack. */
export function thoseThatCount(nodes: readonly Told[], chosen: string | null): readonly Told[] {
  return nodes.filter(
    ({ role, priority, addr }) => role?.kind !== "replica" || priority > 0 || addr === chosen,
  );
}

/**
 * A primary counts only from when it has a replica. Of those at 0 whoever has keys comes first; then a replica before one that
 * waits for its role, for that may have just started with what it found on its disk.
 */
function offsetOf({ role, isEmpty }: Told): number {
  if (role?.kind !== "replica") return -1;
  if (role.offset !== 0) return role.offset;
  return (isEmpty === true ? -0.5 : 0) - (role.primary === NOBODY_ADDR ? 0.25 : 0);
}

function wordOf(role: RedisRole): string {
  return role.kind === "unknown" ? role.text : role.kind;
}

function refuse(problem: string, remedy: string): Choice {
  return { kind: "refused", problem, remedy };
}
