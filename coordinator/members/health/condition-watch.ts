import type { Clock } from "../../../common/async/clock.js";
import { repeatWithPause } from "../../../common/async/repeat.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { describeCertificate } from "../../../common/tls/certificate.js";
import type { Certificate } from "../../../common/tls/certificate.js";
import { needsOperator } from "../../../common/tls/material.js";
import type { TlsMaterial } from "../../../common/tls/material.js";
import { isRenewalDue } from "../../../common/tls/renewal.js";
import type { TlsSource } from "../../../common/tls/source.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { Replica } from "../../replica/replica.js";
import type { Command } from "../../state/commands.js";
import { conditionKey, hasNewCause, isReported } from "../../state/tier/conditions.js";
import { allows } from "../../state/features.js";
import type { StateView } from "../../state/model.js";
import type { ConditionRecord } from "../../state/tier/model.js";
import type { MemberHealth } from "./tier-health.js";
import type { TierWatch } from "./tier-watch.js";

export type AgentCertificateInfo = {
  readonly id: string;
  readonly isConnected: boolean;
  /** The certificate of the agent's connection. Absent without TLS. */
  readonly certificate?: Pick<Certificate, "notBeforeMs" | "notAfterMs">;
};

type LeaderWatch = {
  changes(state: StateView, wallMs: number): readonly Command[];
  reset(): void;
};

export type ConditionWatchOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly watch: Pick<TierWatch, "members">;
  readonly agents: () => readonly AgentCertificateInfo[];
  readonly tls: Pick<TlsSource, "material" | "wallMs"> | null;
  /** Finds the expiring and renewed certificates of nodes. */
  readonly nodeCertificates: LeaderWatch;
  readonly lostAgents: LeaderWatch;
  readonly proxyFailures: LeaderWatch;
  readonly hasKubernetes: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
};

const POLL_MS = 1_000;
/** A restart or an upgrade takes less time than this. */
const MISSING_MIN_MS = 10_000;

/** This coordinator's current view of the members and certificates. */
export type ConditionInputs = {
  readonly id: string;
  readonly isLeader: boolean;
  readonly members: readonly MemberHealth[];
  readonly ownCertificate: Certificate | null;
  readonly renewal?: TlsMaterial["renewal"];
  /** Whether the feature level allows `renewalProblem` in a condition. */
  readonly recordsProblems?: boolean;
  /** Whether `coordinator.kubernetes` is set. If not, nothing else would resolve the problems of an earlier leader. */
  readonly hasKubernetes?: boolean;
  readonly caCertificates: readonly Certificate[];
  readonly agents: readonly AgentCertificateInfo[];
  /** Unix milliseconds. */
  readonly wallMs: number;
  /** The host's time, by which TLS validates certificates. Unlike `wallMs` (the default), it follows a corrected clock. */
  readonly hostWallMs?: number | undefined;
};

/**
 * Records conditions in the log: missing members and expiring certificates (kind "ending"). Each coordinator reports
 * its own certificate, and the leader reports everything else. Returns a function that stops the watch.
 */
export function watchConditions(options: ConditionWatchOptions): () => void {
  const { id, log, replica, watch, agents, tls, nodeCertificates, lostAgents, clock, logger } = options;
  const leaderWatches = [nodeCertificates, lostAgents, options.proxyFailures];
  const check = async (): Promise<void> => {
    const { leaderId, isLeader } = log.leadership();
    if (!isLeader) for (const each of leaderWatches) each.reset();
    if (leaderId === null || !allows(replica.state, "conditions")) return;
    const command = nextConditionCommand(replica.state, {
      id,
      isLeader,
      members: watch.members(),
      hasKubernetes: options.hasKubernetes,
      ownCertificate: tls?.material.own ?? null,
      renewal: tls?.material.renewal,
      recordsProblems: allows(replica.state, "renewalProblems"),
      caCertificates: tls?.material.authorities ?? [],
      agents: isLeader && allows(replica.state, "agentCertificates") ? agents() : [],
      wallMs: clock.wallMs(),
      hostWallMs: tls?.wallMs(),
    });
    if (command !== null) await replica.propose(command, `coordinator:${id}`);
    if (!isLeader || !allows(replica.state, "nodeCertificates")) return;
    for (const change of leaderWatches.flatMap((each) => each.changes(replica.state, clock.wallMs())))
      await replica.propose(change, `coordinator:${id}`);
  };
  return repeatWithPause(clock, POLL_MS, () =>
    check().catch((thrown: unknown) => logger.debug("condition.not_told", { message: messageOf(thrown) })),
  );
}

/** The command that records the first new or resolved condition (`isOver`). Null if the log is up to date. */
export function nextConditionCommand(
  state: Pick<StateView, "conditions" | "members" | "featureLevel">,
  inputs: ConditionInputs,
): Command | null {
  const { conditions, members } = state;
  const current = [
    ...missingMembersOf(inputs).filter((each) => members.get(each.coordinator)?.removedAtMs === null),
    ...expiringCertificatesOf(inputs),
  ];
  const unrecorded = current.find((each) => {
    const stored = conditions.get(conditionKey(each));
    return !isReported(stored, each) || hasNewCause(state, stored, each);
  });
  if (unrecorded !== undefined) return { type: "noteCondition", condition: unrecorded, isOver: false };
  const keys = new Set(current.map(conditionKey));
  const resolved = [...conditions].find(
    ([key, condition]) => !keys.has(key) && mayResolve(condition, inputs),
  );
  return resolved === undefined ? null : { type: "noteCondition", condition: resolved[1], isOver: true };
}

function missingMembersOf({ isLeader, members, wallMs }: ConditionInputs): readonly ConditionRecord[] {
  return members
    .filter(({ state, silentMs }) => isLeader && state === "missing" && (silentMs ?? 0) >= MISSING_MIN_MS)
    .map(({ id: coordinator, silentMs, trouble }) => ({
      kind: "missing",
      coordinator,
      sinceMs: Math.round(wallMs - (silentMs ?? 0)),
      cause: trouble?.message ?? "",
    }));
}

function expiringCertificatesOf(inputs: ConditionInputs): readonly ConditionRecord[] {
  const { id, isLeader, ownCertificate, renewal, caCertificates } = inputs;
  const wallMs = inputs.hostWallMs ?? inputs.wallMs;
  const withLabel = (certificate: Certificate, coordinator: string) => ({
    certificate,
    coordinator,
    label: describeCertificate(certificate),
  });
  const agents = inputs.agents.filter(
    ({ certificate }) => certificate !== undefined && isRenewalDue(certificate, wallMs),
  );
  const shared = [
    ...newestByName(caCertificates).map((each) => withLabel(each, "")),
    // `label` is stored as the key of the condition, so all versions must spell it the same way.
    ...connectedCertificates(agents).map((each) => ({
      ...each,
      coordinator: "",
      label: `agent "${each.agent}"`,
    })),
  ];
  const renewalProblem = inputs.recordsProblems === true ? (renewal?.problem ?? null) : null;
  const own =
    ownCertificate !== null && needsOperator({ own: ownCertificate, renewal }, wallMs)
      ? [{ ...withLabel(ownCertificate, id), ...(renewalProblem === null ? {} : { renewalProblem }) }]
      : [];
  return [...own, ...shared.filter(({ certificate }) => isLeader && isRenewalDue(certificate, wallMs))].map(
    ({ certificate, label, ...owner }) => ({
      kind: "ending",
      certificate: label,
      endsAtMs: certificate.notAfterMs,
      ...owner,
    }),
  );
}

function connectedCertificates(agents: ConditionInputs["agents"]) {
  return agents.flatMap(({ id: agent, isConnected, certificate }) =>
    isConnected && certificate !== undefined ? [{ agent, certificate }] : [],
  );
}

/** Keeps the CA that expires last for each name. During a CA rotation the file has both the old and the new one. */
function newestByName(caCertificates: readonly Certificate[]): readonly Certificate[] {
  const byName = new Map<string, Certificate>();
  for (const each of caCertificates) {
    const known = byName.get(describeCertificate(each));
    if (known === undefined || known.notAfterMs < each.notAfterMs)
      byName.set(describeCertificate(each), each);
  }
  return [...byName.values()];
}

/** Whether this coordinator may declare a recorded condition resolved, given that it does not observe it. */
function mayResolve(
  condition: ConditionRecord,
  { id, isLeader, members, agents, hasKubernetes }: ConditionInputs,
): boolean {
  const { kind, coordinator } = condition;
  if (kind === "kubernetes") return isLeader && hasKubernetes !== true;
  if (kind === "nodeCertificate" || kind === "lostAgents" || kind === "proxyFailures") return false;
  if (kind === "ending" && condition.agent !== undefined)
    return isLeader && agents.some((agent) => agent.isConnected && agent.id === condition.agent);
  if (kind === "ending") return coordinator === "" ? isLeader : coordinator === id;
  return isLeader && members.find((member) => member.id === coordinator)?.state === "answers";
}
