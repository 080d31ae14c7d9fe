import { timestampDate } from "@bufbuild/protobuf/wkt";

import { formatCause, formatReason } from "../../../common/display/cause-text.js";
import { formatAge } from "../../../common/text/duration.js";
import { transitionPrefix, transitionSuffix } from "../../../common/display/transition-text.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { NodeRef } from "../../../common/model/node.js";
import { nodeKey } from "../../../common/model/node.js";
import { formatRole, remainingTrafficText, replicaTrafficText } from "../../../common/display/role-text.js";
import { ExplainResponseSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Event, ExplainResponse, Failover, Node } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Ballot, BallotEvidence, Cut } from "../../../proto/gen/clusterduck/v1/model_pb.js";
import { failoverHeading } from "../../output/describe-failover.js";
import type { CliIo } from "../../io.js";
import { age, outcomeName, stateName } from "../../output/listings.js";
import { resolveScope } from "../../input/node-argument.js";
import { paint, paintState } from "../../output/paint.js";
import { printOne } from "../../output/print.js";
import type { CliSession } from "../../client/session.js";
import { balancerLines } from "../balancers/balancer-lines.js";
import type { DuckctlCommand } from "../command.js";
import { explainCluster } from "./explain-cluster.js";

/** `duckctl explain`: shows why a node or a cluster is in its state, with the evidence. */
export function defineExplain(explain: DuckctlCommand): void {
  explain
    .details(
      "For a node: its latest checks, the votes, the resulting actions and request failures. For a cluster: its rotation, safeguards and recent changes.",
    )
    .option(
      "--balancer <balancer>",
      "look up the argument as a server name in this load balancer's configuration",
    )
    .sessionAction(
      async (session, first: string, second: string | undefined, options: { balancer?: string }) => {
        const { balancer } = options;
        const serverName = second === undefined ? first : `${first}/${second}`;
        const server = balancer === undefined ? null : await findServer(session, balancer, serverName);
        const node = server?.node ?? (await resolveScope(session, first, second));
        if (node.addr === "") {
          await explainCluster(session, node.cluster);
          return;
        }
        const response = await session.control.explain({ node }, session.call);
        const name = response.node === undefined ? "" : nodeKey(response.node);
        const toText = () => `${server?.line ?? ""}${formatExplanation(response, session.io)}`;
        printOne(session, ExplainResponseSchema, response, name, toText);
      },
    );
}

function tokensOf(line: string): readonly string[] {
  return line.split(/[\s;"',]+/);
}

/** Replaces the host name in `addr` with its resolved IP address. */
function withResolvedIp(addr: string, ip: string): string {
  return `${ip.includes(":") ? `[${ip}]` : ip}${/:\d+$/.exec(addr)?.[0] ?? ""}`;
}

/**
 * Finds the node for a server name or address in a load balancer's rendered configuration.
 * @throws ClusterduckError NOT_FOUND
 */
async function findServer(
  { control, call }: CliSession,
  name: string,
  serverName: string,
): Promise<{ readonly node: NodeRef; readonly line: string }> {
  const [balancer] = (await control.listBalancers({ name, withConfig: true }, call)).balancers;
  const { nodes } = await control.listNodes({}, call);
  // Comments are stripped, so that they cannot match.
  const lines = balancer?.config.split("\n").map((line) => line.replace(/(^|\s)#.*/, "").trim()) ?? [];
  const backends = nodes.filter(({ cluster }) => balancer?.clusters.includes(cluster));
  // CLUSTER/ADDR, as duckctl prints it.
  const nodeByName = backends.find((node) => nodeKey(node) === serverName);
  const match = lines.find((line) => tokensOf(line).includes(nodeByName?.addr ?? serverName));
  // Envoy's configuration has no server names, and HAProxy writes Unix sockets as `unix@PATH`.
  const node =
    nodeByName ??
    backends.find(({ addr }) => addr === serverName) ??
    // A host name may be rendered as its resolved IP address.
    backends.find(({ addr, facts: { ip = "" } }) => ip !== "" && withResolvedIp(addr, ip) === serverName) ??
    backends.find(
      ({ addr }) => match !== undefined && tokensOf(match).includes(addr.replace("unix:", "unix@")),
    );
  if (node !== undefined)
    return { node, line: match === undefined ? "" : `In the configuration of ${name}: ${match}\n\n` };
  throw new ClusterduckError(
    "NOT_FOUND",
    `Load balancer "${name}" has no server ${JSON.stringify(serverName)}`,
    { hint: `duckctl balancers config ${name}` },
  );
}

export function formatExplanation(response: ExplainResponse, io: CliIo): string {
  const { node } = response;
  if (node === undefined) return "";
  const state = paintState(stateName(node.state), io);
  const section = (title: string, lines: readonly string[]) => ["", paint(title, "bold", io), ...lines];
  const { current, cuts, hold, failovers, requestEvents } = response;
  const decisions = cuts.flatMap((decision, at) => decisionLines(decision, at === 0, io));
  const rules = response.rules.map((rule) => `  ${rule}`);
  return [
    `${paint(nodeKey(node), "bold", io)} is ${state} (for ${age(node.since, io)}): ${formatCause(node.cause)}`,
    `  ${rotationSentence(node, response.lateProxies)}`,
    ...(formatRole(node) === "" ? [] : [`  Role: ${formatRole(node)}`]),
    ...(node.requestFailures === undefined ? [] : [`  Client requests: ${node.requestFailures.summary}`]),
    ...(hold === "" ? [] : [`  State not changed: ${hold}`]),
    ...node.tags.map((tag) => `  Tag: ${tag}`),
    ...section("Latest health checks", evidenceLines(current?.evidence ?? [], io)),
    ...(current === undefined ? [] : [`  verdict of ${ballotText(current, io)}`]),
    ...section("Decisions", cuts.length === 0 ? ["  none yet"] : decisions),
    ...section("Actions after the last decision", consequenceLines(response, io)),
    ...(requestEvents.length === 0 ? [] : section("Request failure history", requestEvents.map(eventLine))),
    ...(failovers.length === 0 ? [] : section("Failover history", failovers.map(failoverLine))),
    ...section("Rules", rules),
    "",
  ].join("\n");
}

function eventLine({ at, message }: Event): string {
  return `  ${at === undefined ? "" : timestampDate(at).toISOString()}: ${message}`;
}

function failoverLine(failover: Failover): string {
  return `  ${failover.id}: ${failoverHeading(failover)} (duckctl failovers show ${failover.id})`;
}

export function rotationSentence(
  node: Pick<Node, "rotation" | "overlay" | "rotationReason" | "routedRole" | "reads">,
  lateProxies: readonly string[],
): string {
  const { rotation, overlay, rotationReason, routedRole } = node;
  const ofReplica = replicaTrafficText(node);
  if (ofReplica !== null && routedRole === "replica") return ofReplica;
  const summary =
    rotation === "in"
      ? (ofReplica ?? "In rotation: receives traffic")
      : rotation === "out"
        ? (remainingTrafficText(routedRole, lateProxies) ?? "Out of rotation: receives no traffic")
        : "Draining: receives no new traffic";
  const reasons = [overlay, rotationReason].filter((reason) => reason !== "").join(", ");
  return reasons === "" ? summary : `${summary}; ${reasons}`;
}

export function evidenceLines(evidence: readonly BallotEvidence[], io: CliIo): readonly string[] {
  if (evidence.length === 0) return ["  none: no observer has reported yet"];
  return evidence.map((each) => {
    const outcome = outcomeName(each.outcome);
    // Inconclusive results do not count towards a threshold.
    const count =
      outcome === "inconclusive" ? "" : `, ${each.consecutive} in a row (threshold ${each.threshold})`;
    const notes = [
      each.isConclusive ? "conclusive" : "",
      each.isAbstaining ? "not counted" : "",
      formatReason(each.reason),
      each.detail,
    ].filter((note) => note !== "");
    return `  ${observerLabel(each.observer)}: ${each.check} ${paintState(outcome, io)}${count}, ${formatMs(each.ageMs)} ago${notes.length === 0 ? "" : ` (${notes.join("; ")})`}`;
  });
}

/** A coordinator's own probe is the observer `coordinator:ID`; any other observer is an agent. */
function observerLabel(observer: string): string {
  return observer.startsWith("coordinator:") ? observer.replace(":", " ") : `agent ${observer}`;
}

function ballotText({ voter, verdict, rule }: Ballot, io: CliIo): string {
  return `coordinator ${voter}: ${paintState(stateName(verdict), io)} (${rule})`;
}

function decisionLines(decision: Cut, withVotes: boolean, io: CliIo): readonly string[] {
  return decision.transitions.flatMap((transition) => {
    const [from, to] = [stateName(transition.from), stateName(transition.to)];
    return [
      `  decision ${decision.index} (term ${decision.term}, ${decision.decidedAt === undefined ? "" : timestampDate(decision.decidedAt).toISOString()}): ` +
        `${transitionPrefix(from, to)} ${paintState(to, io)}${transitionSuffix(from, to, transition.role)}, ${formatCause(transition.cause)}`,
      ...(withVotes ? transition.ballots.flatMap((ballot) => ballotLines(ballot, io)) : []),
    ];
  });
}

function ballotLines(ballot: Ballot, io: CliIo): readonly string[] {
  return [
    `    vote of ${ballotText(ballot, io)}`,
    ...evidenceLines(ballot.evidence, io).map((line) => `    ${line}`),
  ];
}

function consequenceLines(response: ExplainResponse, io: CliIo): readonly string[] {
  const runs = response.runs.map((run) => {
    const result = run.error === "" ? `exit code ${run.exitCode ?? "-"}` : run.error;
    return `  trigger ${run.trigger}, run ${run.id}: ${paintState(run.outcome, io)} (${result})`;
  });
  const lines = [
    ...runs,
    ...response.balancers.flatMap((each) => balancerLines(each, io)).map((line) => `  ${line}`),
  ];
  return lines.length === 0 ? ["  none: no trigger or load balancer was affected"] : lines;
}

function formatMs(durationMs: number): string {
  return durationMs < 1000 ? `${durationMs.toFixed(0)} ms` : formatAge(durationMs);
}
