import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { describeCertificate } from "../../common/tls/certificate.js";
import type { Certificate } from "../../common/tls/certificate.js";
import { isRenewalDue } from "../../common/tls/renewal.js";
import type { TlsSource } from "../../common/tls/source.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Replica } from "../replica/replica.js";
import type { Command } from "../state/commands.js";
import { conditionKey, isReported } from "../state/tier/conditions.js";
import { allows } from "../state/features.js";
import type { ConditionRecord, StateView } from "../state/model.js";
import type { MemberHealth } from "./tier-health.js";
import type { TierWatch } from "./tier-watch.js";

/** As far as its certificate goes. */
export type KnownAgent = {
  readonly id: string;
  readonly isConnected: boolean;
  /** That it is connected with; left out: it shows none. */
  readonly certificate?: Pick<Certificate, "notBeforeMs" | "notAfterMs">;
};

export type ConditionWatchOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly watch: Pick<TierWatch, "members">;
  readonly agents: () => readonly KnownAgent[];
  readonly tls: Pick<TlsSource, "material"> | null;
  /** Finds the expiring and renewed certificates of nodes. */
  readonly nodeCertificates: {
    changes(state: StateView, wallMs: number): readonly Command[];
    reset(): void;
  };
  readonly clock: Clock;
  readonly logger: Logger;
};

const LOOK_EVERY_MS = 1_000;
/** Whoever is restarted, perhaps as another version, is back sooner. Milliseconds. */
const GONE_MS = 10_000;

/** What this coordinator sees of what it answers for. */
export type Sight = {
  readonly id: string;
  readonly isLeader: boolean;
  readonly members: readonly MemberHealth[];
  readonly own: Certificate | null;
  readonly authorities: readonly Certificate[];
  readonly agents: readonly KnownAgent[];
  /** Unix milliseconds. */
  readonly wallMs: number;
};

/**
 * Has the log remember what only its members can see: that one of them is missing, and certificates that end soon. Each
 * tells of its own certificate; the leader of the rest, also of its agents. Returns what ends it.
 */
export function watchConditions(options: ConditionWatchOptions): () => void {
  const { id, log, replica, watch, agents, tls, nodeCertificates, clock, logger } = options;
  let isClosed = false;
  let cancel: () => void = () => undefined;
  const look = async (): Promise<void> => {
    const { leaderId, isLeader } = log.leadership();
    if (!isLeader) nodeCertificates.reset();
    if (leaderId === null || !allows(replica.state, "conditions")) return;
    const command = conditionNews(replica.state, {
      id,
      isLeader,
      members: watch.members(),
      own: tls?.material.own ?? null,
      authorities: tls?.material.authorities ?? [],
      agents: isLeader && allows(replica.state, "agentCertificates") ? agents() : [],
      wallMs: clock.wallMs(),
    });
    if (command !== null) await replica.propose(command, `coordinator:${id}`);
    if (!isLeader || !allows(replica.state, "nodeCertificates")) return;
    for (const change of nodeCertificates.changes(replica.state, clock.wallMs()))
      await replica.propose(change, `coordinator:${id}`);
  };
  const schedule = (): void => {
    if (isClosed) return;
    cancel = clock.after(LOOK_EVERY_MS, () => {
      look()
        .catch((thrown: unknown) => logger.debug("condition.not_told", { message: messageOf(thrown) }))
        .finally(schedule);
    });
  };
  schedule();
  return () => {
    isClosed = true;
    cancel();
  };
}

/** The first thing that the log does not know; null: it knows all. */
export function conditionNews(
  { conditions, members }: Pick<StateView, "conditions" | "members">,
  sight: Sight,
): Command | null {
  const there = [...missingOf(sight).filter((each) => isMember(members, each)), ...endingOf(sight)];
  const begun = there.find((each) => !isReported(conditions.get(conditionKey(each)), each));
  if (begun !== undefined) return { type: "noteCondition", condition: begun, isOver: false };
  const keys = new Set(there.map(conditionKey));
  const over = [...conditions].find(([key, condition]) => !keys.has(key) && isOver(condition, sight));
  return over === undefined ? null : { type: "noteCondition", condition: over[1], isOver: true };
}

function isMember(members: StateView["members"], { coordinator }: ConditionRecord): boolean {
  return members.get(coordinator)?.removedAtMs === null;
}

function missingOf({ isLeader, members, wallMs }: Sight): readonly ConditionRecord[] {
  return members
    .filter(({ state, silentMs }) => isLeader && state === "missing" && (silentMs ?? 0) >= GONE_MS)
    .map(({ id: coordinator, silentMs, trouble }) => ({
      kind: "missing",
      coordinator,
      sinceMs: Math.round(wallMs - (silentMs ?? 0)),
      cause: trouble?.message ?? "",
    }));
}

function endingOf(sight: Sight): readonly ConditionRecord[] {
  const { id, isLeader, own, authorities, wallMs } = sight;
  const named = (certificate: Certificate, coordinator: string) => ({
    certificate,
    coordinator,
    whose: describeCertificate(certificate),
  });
  const agents = sight.agents.filter(
    ({ certificate }) => certificate !== undefined && isRenewalDue(certificate, wallMs),
  );
  const ofTier = [
    ...newest(authorities).map((each) => named(each, "")),
    // `whose` is stored as the key of the condition, so all versions must spell it the same way.
    ...shown({ agents }).map((each) => ({ ...each, coordinator: "", whose: `agent "${each.agent}"` })),
  ];
  return [...(own === null ? [] : [named(own, id)]), ...(isLeader ? ofTier : [])]
    .filter(({ certificate }) => isRenewalDue(certificate, wallMs))
    .map(({ certificate, whose, ...owner }) => ({
      kind: "ending",
      certificate: whose,
      endsAtMs: certificate.notAfterMs,
      ...owner,
    }));
}

/** By the agents that are connected now. */
function shown({ agents }: Pick<Sight, "agents">) {
  return agents.flatMap(({ id: agent, isConnected, certificate }) =>
    isConnected && certificate !== undefined ? [{ agent, certificate }] : [],
  );
}

/** While an authority is replaced both stand in the file, often under one name. */
function newest(authorities: readonly Certificate[]): readonly Certificate[] {
  const byName = new Map<string, Certificate>();
  for (const each of authorities) {
    const known = byName.get(describeCertificate(each));
    if (known === undefined || known.notAfterMs < each.notAfterMs)
      byName.set(describeCertificate(each), each);
  }
  return [...byName.values()];
}

/** Of what is not seen any more: whether this coordinator is the one to say so. */
function isOver(condition: ConditionRecord, { id, isLeader, members, agents }: Sight): boolean {
  const { kind, coordinator } = condition;
  if (kind === "nodeCertificate") return false;
  if (kind === "ending" && condition.agent !== undefined)
    return isLeader && shown({ agents: agents.filter((each) => each.id === condition.agent) }).length > 0;
  if (kind === "ending") return coordinator === "" ? isLeader : coordinator === id;
  return isLeader && members.find((member) => member.id === coordinator)?.state === "answers";
}
