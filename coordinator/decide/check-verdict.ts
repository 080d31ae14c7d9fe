/** What one coordinator believes of one check of one node: the rules of the decision model, in order. */
import { formatCause } from "../../common/display/cause-text.js";
import type { CheckConfig } from "../../common/config/model.js";
import { counted } from "../../common/text/plural.js";
import { isAnswering, isCounted } from "./evidence.js";
import type { Evidence } from "./evidence.js";

/** `hold`: seen, but mixed or too little to say. `silent`: nobody's word counts. `mute`: nobody can judge it. */
export type CheckState = "healthy" | "degraded" | "down" | "hold" | "silent" | "mute";

export type CheckVerdict = {
  readonly check: string;
  readonly state: CheckState;
  /** The rule in words. */
  readonly rule: string;
  /** What the first accuser saw, for people; empty where nobody accuses. */
  readonly cause: string;
  /** Another look, by the coordinator's own probe, would help. */
  readonly isProbeWanted: boolean;
};

export type CheckSurroundings = {
  /** The agent beside the node is connected, does not abstain, and can be expected to speak. */
  readonly isLocalExpected: boolean;
  /** Configured coordinators: one alone needs a second observer where there can be one. */
  readonly memberCount: number;
  /** This coordinator's own probe can reach the node. */
  readonly mayProbe: boolean;
  /** A server that stays busy for longer is down. */
  readonly busyTimeoutMs: number;
};

/** Two hosts' observations are ordered only if they are this far apart. Milliseconds. */
const ORDER_SLACK_MS = 20;

/** Peers that must accuse together when the coordinator cannot probe. */
const PEERS_WITHOUT_OWN = 2;

export function judgeCheck(
  check: CheckConfig,
  evidence: readonly Evidence[],
  around: CheckSurroundings,
): CheckVerdict {
  const scene = sceneOf(check, evidence, around);
  const { local, own, peers } = scene;
  if (local === null && own === null && peers.length === 0) return withoutWord(scene);
  const busy = judgeBusy(scene);
  if (busy !== null) return busy;
  // An overdue word of the local agent keeps things as they are, but no longer speaks against a probe.
  if (local === null || (local.isOverdue && own !== null)) return judgeFromAfar(scene);
  if (local.isOverdue) return hold(scene, `the report from agent ${local.observer} is overdue`, true);
  if (local.standing === "failing") return judgeAccused(scene, local);
  if (local.standing === "faltering") return hold(scene, `agent ${local.observer}: ${progress(local)}`, true);
  return judgeAnswering(scene, local);
}

type Scene = {
  readonly check: CheckConfig;
  readonly evidence: readonly Evidence[];
  readonly local: Evidence | null;
  readonly own: Evidence | null;
  readonly peers: readonly Evidence[];
  readonly isOwnPossible: boolean;
  readonly around: CheckSurroundings;
};

function sceneOf(check: CheckConfig, evidence: readonly Evidence[], around: CheckSurroundings): Scene {
  const words = evidence.filter(isCounted);
  const valid = words.some(isAnswering) ? words.filter((each) => !each.isWeak) : words;
  const ownWord = evidence.find((each) => each.role === "own");
  return {
    check,
    evidence,
    local: valid.find((each) => each.role === "local") ?? null,
    own: valid.find((each) => each.role === "own") ?? null,
    peers: valid.filter((each) => each.role === "peer"),
    isOwnPossible: around.mayProbe && ownWord?.standing !== "inconclusive",
    around,
  };
}

/** Nobody's word counts. A check that every observer present finds impossible is left out of the verdict. */
function withoutWord(scene: Scene): CheckVerdict {
  const inconclusive = scene.evidence.filter((each) => each.standing === "inconclusive");
  const [first] = inconclusive;
  const isLocalMute = inconclusive.some((each) => each.role === "local") || !scene.around.isLocalExpected;
  if (first !== undefined && isLocalMute && !scene.isOwnPossible) {
    return verdict(scene, "mute", whyInconclusive(first), first, false);
  }
  const [last] = [...scene.evidence].sort((a, b) => a.ageMs - b.ageMs);
  const who = last?.role === "own" ? "the coordinator probe" : `agent ${last?.observer}`;
  const rule = last === undefined ? "not checked yet" : `${who} ${whyNot(last)}`;
  return verdict(scene, "silent", rule, first ?? null, true);
}

function whyInconclusive(evidence: Evidence): string {
  const { observation } = evidence.memory.report;
  return observation.outcome === "inconclusive" && observation.reason === "auth"
    ? `the server rejected the credentials of the check (${observation.detail}); correct \`password\` or the user's permissions`
    : `the check is inconclusive for every observer: ${formatCause(complaintText(evidence))}`;
}

/** Why an observer's last word does not count. */
function whyNot(last: Evidence): string {
  const word = `last result: ${progress(last)}`;
  switch (last.standing) {
    case "inconclusive":
      return `has an inconclusive result: ${formatCause(complaintText(last))}`;
    case "abstaining":
      return "gets no response, but may be isolated itself";
    case "disconnected":
      return `is disconnected; ${word}`;
    case "unverified":
      return `has restarted and not checked the node yet; ${word}`;
    default:
      return `has stopped reporting this check; ${word}`;
  }
}

/**
 * A busy server is degraded until the busy timeout, then down. Only the local agent can see the process, so its report
 * outweighs the timeouts of remote probes. Null: the other rules apply.
 */
function judgeBusy(scene: Scene): CheckVerdict | null {
  const { local, own, around } = scene;
  const nearest = local === null || local.isOverdue ? own : local;
  if (nearest === null || nearest.memory.busySinceMs === null) return null;
  const observer = nearest === local ? `agent ${nearest.observer}` : "coordinator probe";
  if (nearest.memory.report.takenAtMs - nearest.memory.busySinceMs > around.busyTimeoutMs) {
    const rule = `${observer}: busy for more than ${around.busyTimeoutMs / 1_000} s (failover_policy.busy_timeout)`;
    return down(scene, rule, nearest);
  }
  if (nearest !== local) return null;
  const rule = `${observer}: ${progress(nearest)}`;
  return nearest.standing === "degraded"
    ? verdict(scene, "degraded", rule, nearest, false)
    : hold(scene, rule, false);
}

/** The local agent says the check fails. */
function judgeAccused(scene: Scene, local: Evidence): CheckVerdict {
  const { own, peers, check } = scene;
  const accuser = `agent ${local.observer}: ${progress(local)}`;
  const accusing = peers.filter((each) => each.standing === "failing");
  const wait = (seen: number): CheckVerdict =>
    hold(
      scene,
      `${accuser}; waiting for the coordinator probe (${seen} of ${counted(check.fall, "failure")})`,
      true,
      local,
    );
  if (own === null || isBefore(own, local)) {
    if (accusing.length >= PEERS_WITHOUT_OWN && accusing.length * 2 > peers.length) {
      return down(
        scene,
        `${accuser}; the check also fails on ${accusing.length} of ${peers.length} other agents`,
        local,
      );
    }
    if (!scene.isOwnPossible) return down(scene, `${accuser}; no other observer can run this check`, local);
    return wait(0);
  }
  switch (own.standing) {
    case "failing":
      if (accusing.length * 2 < peers.length) {
        return hold(scene, `${accuser}, but most other agents disagree`, true, local);
      }
      return down(scene, `${accuser}; coordinator probe: ${progress(own)}`, local);
    case "faltering":
      return wait(own.memory.report.consecutive);
    case "settling":
      return hold(scene, `${accuser}; coordinator probe: ${progress(own)}`, true, local);
    default: {
      const rule = `${accuser}, but the coordinator probe passes`;
      if (isBefore(local, own))
        return hold(scene, `${rule}; waiting for the agent's next report`, true, local);
      return verdict(scene, "degraded", rule, local, true);
    }
  }
}

/** The local agent says the check passes. */
function judgeAnswering(scene: Scene, local: Evidence): CheckVerdict {
  const { own, peers } = scene;
  const word = `agent ${local.observer}: ${progress(local)}`;
  if (own?.standing === "failing") {
    if (isBefore(own, local)) {
      return hold(scene, `${word}; the coordinator probe failed earlier and is being repeated`, true, own);
    }
    const rule = `${word}, but the coordinator probe ${progress(own)}`;
    if (isBefore(local, own)) return hold(scene, `${rule}; waiting for the agent's next report`, true, own);
    const isBacked = peers.filter((each) => each.standing === "failing").length * 2 >= peers.length;
    if (isBacked) return verdict(scene, "degraded", `unreachable: ${rule}`, own, true);
  }
  if (own?.standing === "faltering" && !isBefore(own, local)) {
    return hold(scene, `${word}; coordinator probe: ${progress(own)}`, true, own);
  }
  if (local.standing === "settling") return hold(scene, word, false);
  return verdict(
    scene,
    local.standing === "degraded" ? "degraded" : "healthy",
    word,
    complaint(local),
    false,
  );
}

/** Nobody stands beside the node, or the one who does says nothing: that says nothing about the service. */
function judgeFromAfar(scene: Scene): CheckVerdict {
  const { own, peers, around } = scene;
  const accusing = peers.filter((each) => each.standing === "failing");
  if (own === null) {
    if (accusing.length >= PEERS_WITHOUT_OWN && accusing.length * 2 > peers.length) {
      return down(
        scene,
        `the check fails on ${accusing.length} of ${peers.length} remote agents`,
        accusing[0] ?? null,
      );
    }
    return hold(
      scene,
      "only remote agents have checked the node, and too few to decide",
      true,
      accusing[0] ?? null,
    );
  }
  const word = `coordinator probe: ${progress(own)}`;
  switch (own.standing) {
    case "failing": {
      if (accusing.length * 2 < peers.length)
        return hold(scene, `${word}, but most remote agents disagree`, true, own);
      const isAlone = around.memberCount === 1 && accusing.length === 0 && around.isLocalExpected;
      if (isAlone) return hold(scene, `${word}; waiting for the local agent`, true, own);
      return down(scene, word, own);
    }
    case "faltering":
      return hold(scene, word, true, own);
    case "settling":
      return hold(scene, word, false);
    default:
      return verdict(
        scene,
        own.standing === "degraded" ? "degraded" : "healthy",
        word,
        complaint(own),
        false,
      );
  }
}

/** One observer's last word is older than the other's present row: true when it was said, it contradicts nobody. */
function isBefore(word: Evidence, row: Evidence): boolean {
  return word.memory.report.takenAtMs < row.memory.sinceMs + ORDER_SLACK_MS;
}

function complaint(evidence: Evidence): Evidence | null {
  return evidence.standing === "degraded" ? evidence : null;
}

/** "failed 3 times in a row", "failed once (threshold 3)". Names no state: people grep lists of nodes for their state. */
export function progress(evidence: Evidence): string {
  const { outcome } = evidence.memory.report.observation;
  const needed = outcome === "passed" ? evidence.check.rise : evidence.check.fall;
  const row = outcome === "failed" ? evidence.memory.report.consecutive : evidence.memory.sameOutcome;
  const sofar = `${outcome} ${row === 1 ? "once" : `${row} times in a row`}`;
  if (row >= needed || outcome === "inconclusive") return sofar;
  return `${sofar} (threshold ${needed})`;
}

/** What an observer complains of: "basic: refused (connect ECONNREFUSED)". */
export function complaintText(evidence: Evidence): string {
  const { observation } = evidence.memory.report;
  if (observation.outcome === "passed") return "";
  return `${evidence.check.id}: ${observation.reason}${observation.detail === "" ? "" : ` (${observation.detail})`}`;
}

function down(scene: Scene, rule: string, accuser: Evidence | null): CheckVerdict {
  return verdict(scene, "down", rule, accuser, true);
}

function hold(
  scene: Scene,
  rule: string,
  isProbeWanted: boolean,
  accuser: Evidence | null = null,
): CheckVerdict {
  return verdict(scene, "hold", rule, accuser, isProbeWanted);
}

function verdict(
  scene: Scene,
  state: CheckState,
  rule: string,
  accuser: Evidence | null,
  isProbeWanted: boolean,
): CheckVerdict {
  const isAnswerable = isProbeWanted && scene.isOwnPossible;
  const cause =
    accuser === null || (isAnswering(accuser) && accuser.standing !== "degraded" && state !== "down")
      ? ""
      : complaintText(accuser);
  return { check: scene.check.id, state, rule, cause, isProbeWanted: isAnswerable };
}
