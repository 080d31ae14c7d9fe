/**
 * The table of all commands that the replicated log can hold. To add one, write its type and its apply function in
 * the file of its subject, and add a row here. Stored logs must stay readable: a command's fields are only ever added,
 * and a new command may be proposed only from its feature level on (features.ts).
 */
import { nodeKey } from "../../common/model/node.js";
import { addAccessToken, revokeAccess } from "./access/tokens.js";
import { agentFound, agentLost, removeAgent } from "./agents/agents.js";
import { noteGap, shortenGap } from "./availability/gaps.js";
import { applyConfig } from "./config/apply-config.js";
import { noteAccess } from "./access/audit.js";
import type { AuditedChange } from "./access/audit.js";
import { noteCondition } from "./tier/conditions.js";
import { ACCEPTED } from "./context.js";
import type { ApplyContext } from "./context.js";
import { applyDecision, reevaluateClusters } from "./nodes/decisions.js";
import { recordDelivery } from "./proxies/deliveries.js";
import { beginFailover, endFailover, noteFailover } from "./failover/failovers.js";
import { noteFence, reviewFence } from "./failover/fences.js";
import { noteRecovery, predict, predictFence } from "./failover/predictions.js";
import { allows } from "./features.js";
import { drainAgent, noteHandOver, undrainAgent } from "./agents/host-drains.js";
import { acknowledgeIncident } from "./triggers/incidents.js";
import { addJoinToken, describeJoiner, revokeJoinToken, setJoinSecret } from "./access/join-tokens.js";
import { certifyAgent } from "./agents/joined-agents.js";
import { noteLeader, noteOutage } from "./tier/leaders.js";
import { initialise, markMemberRemoved, setMember } from "./tier/members.js";
import type { CommandResult, StateView } from "./model.js";
import { addNode, declareNodes, removeNode, setOverlay } from "./nodes/nodes.js";
import { endServer, missServer, noteServer, startPoolServer, stopPoolServer } from "./nodes/pool-servers.js";
import { noteRequests } from "./nodes/request-failures.js";
import { applyFeatureLevel } from "./migrations/raise-level.js";
import { moveRollout } from "./proxies/rollouts.js";
import { controlRestart, startRestart } from "./restarts/restarts.js";
import { stepRestart } from "./restarts/steps.js";
import { adoptAlert, noteRestore } from "./triggers/restore.js";
import { finishRun, startRun } from "./triggers/runs.js";
import { runTrigger } from "./triggers/create-runs.js";

type Definition<Each, Audit = Describe<Each> | null> = {
  /** Changes the state. Must be deterministic. */
  readonly apply: (context: ApplyContext, command: Each) => CommandResult;
  /** Describes the command for the audit log. Null if it is never proposed on behalf of a user. */
  readonly audit: Audit;
  /** The clusters to render again, in addition to those that the command's events name (removed or drained nodes). */
  readonly touches: (command: Each) => readonly string[] | "all";
  /** What is recomputed after the command. List every result that the command can change. */
  readonly updates: readonly DerivedResult[];
};

type DerivedResult =
  /** Which agent checks which node. */
  | "observers"
  /** The decision loop. Most commands of a busy log cannot affect a decision. */
  | "decider"
  /** The hosts that triggers run on. The result is replicated state, so changing this needs a feature level. */
  | "runHosts"
  /** The orders to agents to start and stop pool servers. */
  | "pools"
  /** The findings about agents in the failover readiness checklist. */
  | "agents";

/** Returns null if this particular command is not recorded. */
type Describe<Each> = (command: Each, state: Pick<StateView, "featureLevel">) => AuditedChange | null;

type Row<Each> = Pick<Definition<Each>, "apply" | "updates"> & Partial<Pick<Definition<Each>, "touches">>;

/** Infers a row's command type from its apply function. By default a command touches no cluster. */
function define<Each>(row: Row<Each>): Definition<Each, null> {
  return { audit: null, touches: () => [], ...row };
}

/** Like `define`, for a command that a user can request. */
function audited<Each>(
  row: Row<Each> & { readonly audit: Describe<Each> },
): Definition<Each, Describe<Each>> {
  return { touches: () => [], ...row };
}

const ALL = (): "all" => "all";

const COMMANDS = {
  initialise: define({ apply: initialise, updates: ["observers", "decider"] }),
  applyConfig: audited({
    apply: applyConfig,
    audit: ({ reason = "" }) => ({ what: "apply configuration", why: reason }),
    touches: ALL,
    updates: ["observers", "decider", "runHosts"],
  }),
  addNode: audited({
    apply: addNode,
    audit: ({ node }) => ({ what: `add node ${nodeKey(node)}` }),
    touches: ({ node }) => [node.cluster],
    updates: ["observers", "decider"],
  }),
  removeNode: audited({
    apply: removeNode,
    audit: ({ node, reason }) => ({ what: `remove node ${nodeKey(node)}`, why: reason }),
    touches: ({ node }) => [node.cluster],
    updates: ["observers", "decider"],
  }),
  declareNodes: define({
    apply: declareNodes,
    touches: ({ nodes }) => nodes.map(({ cluster }) => cluster),
    updates: ["observers", "decider", "agents"],
  }),
  setOverlay: audited({
    apply: setOverlay,
    audit: ({ node, overlay }) =>
      overlay === null
        ? { what: `enable node ${nodeKey(node)}` }
        : { what: `set node ${nodeKey(node)} to ${overlay.kind}`, why: overlay.reason },
    touches: ({ node }) => [node.cluster],
    updates: ["decider"],
  }),
  cut: define({
    apply: applyDecision,
    touches: ({ transitions }) => transitions.map(({ node }) => node.cluster),
    updates: ["observers", "decider"],
  }),
  rotate: define({
    apply: reevaluateClusters,
    touches: ({ clusters }) => clusters,
    updates: ["decider"],
  }),
  noteRequests: define({ apply: noteRequests, touches: ({ cluster }) => [cluster], updates: ["decider"] }),
  agentFound: define({ apply: agentFound, updates: ["observers", "decider", "runHosts", "agents"] }),
  agentLost: define({ apply: agentLost, updates: ["observers", "decider", "agents"] }),
  removeAgent: audited({
    apply: removeAgent,
    audit: ({ agentId }) => ({ what: `remove agent ${agentId}` }),
    touches: ALL,
    updates: ["observers", "decider", "runHosts", "agents"],
  }),
  drainAgent: audited({
    apply: drainAgent,
    audit: ({ agentId, reason }) => ({ what: `drain the host of agent ${agentId}`, why: reason }),
    updates: ["observers", "decider", "agents"],
  }),
  noteHandOver: define({ apply: noteHandOver, updates: ["observers", "decider"] }),
  undrainAgent: audited({
    apply: undrainAgent,
    audit: ({ agentId }) => ({ what: `undrain the host of agent ${agentId}` }),
    updates: ["observers", "decider", "agents"],
  }),
  startRestart: audited({
    apply: startRestart,
    audit: ({ settings: { cluster, command, reason } }) => ({
      what: `restart cluster ${cluster} with command ${command}`,
      why: reason,
    }),
    updates: ["decider"],
  }),
  controlRestart: audited({
    apply: controlRestart,
    audit: ({ action, cluster }) => ({ what: `${action} the restart of cluster ${cluster}` }),
    updates: ["decider"],
  }),
  stepRestart: define({ apply: stepRestart, updates: ["decider"] }),
  runTrigger: audited({
    apply: runTrigger,
    audit: ({ cluster, trigger }) => ({ what: `run trigger ${cluster}/${trigger}` }),
    updates: ["decider"],
  }),
  startRun: define({ apply: startRun, updates: [] }),
  finishRun: define({ apply: finishRun, updates: [] }),
  noteRestore: define({ apply: noteRestore, updates: [] }),
  adoptAlert: define({ apply: adoptAlert, updates: [] }),
  recordDelivery: define({ apply: recordDelivery, updates: [] }),
  moveRollout: audited({
    apply: moveRollout,
    audit: ({ balancer, step }, state) => {
      const isUndo = step.kind === "settled" && allows(state, "auditedUndo");
      return { what: `${isUndo ? "undo the rollback of" : "roll back"} balancer ${balancer}` };
    },
    touches: ALL,
    updates: ["observers", "decider"],
  }),
  beginFailover: audited({
    apply: beginFailover,
    audit: ({ cluster, to }) => ({ what: `promote node ${nodeKey({ cluster, addr: to })}` }),
    updates: ["observers", "decider"],
  }),
  endFailover: define({ apply: endFailover, updates: ["observers", "decider"] }),
  noteFailover: define({ apply: noteFailover, updates: ["decider"] }),
  noteFence: define({ apply: noteFence, updates: [] }),
  reviewFence: define({ apply: reviewFence, updates: [] }),
  predict: define({ apply: predict, updates: [] }),
  predictFence: define({ apply: predictFence, updates: [] }),
  noteRecovery: define({ apply: noteRecovery, updates: [] }),
  acknowledgeIncident: audited({
    apply: acknowledgeIncident,
    audit: ({ id, untilMs }, state) => {
      if (!allows(state, "auditedAcknowledgements")) return null;
      const until = untilMs === null ? "" : ` until ${new Date(untilMs).toISOString()}`;
      return { what: `acknowledge incident ${id}${until}` };
    },
    updates: ["observers", "decider"],
  }),
  startServer: define({ apply: startPoolServer, updates: ["observers", "decider", "pools"] }),
  noteServer: define({ apply: noteServer, updates: ["observers", "decider"] }),
  missServer: define({ apply: missServer, updates: ["observers", "decider"] }),
  stopServer: define({ apply: stopPoolServer, updates: ["observers", "decider", "pools"] }),
  endServer: define({ apply: endServer, updates: ["observers", "decider", "pools"] }),
  setMember: define({ apply: setMember, updates: ["observers", "decider", "runHosts"] }),
  removeMember: audited({
    apply: markMemberRemoved,
    audit: ({ memberId }) => ({ what: `remove coordinator ${memberId}` }),
    updates: ["observers", "decider", "runHosts"],
  }),
  setJoinSecret: define({ apply: setJoinSecret, updates: ["observers", "decider"] }),
  addJoinToken: audited({
    apply: addJoinToken,
    audit: ({ token }) => ({
      what: `make a join token for ${token.agents === undefined ? `coordinator ${token.coordinatorId}` : describeJoiner(token)}`,
    }),
    updates: ["observers", "decider"],
  }),
  revokeJoinToken: audited({
    apply: revokeJoinToken,
    audit: ({ tokenId }) => ({ what: `revoke join token ${tokenId}` }),
    updates: ["observers", "decider"],
  }),
  certifyAgent: audited({
    apply: certifyAgent,
    // Agents renew their certificates automatically. Only a join is recorded.
    audit: ({ agentId, shown }) =>
      "certificate" in shown
        ? null
        : {
            what: `join as agent ${agentId} with ${"token" in shown ? `token ${shown.token}` : "the shared token"}`,
          },
    updates: ["decider"],
  }),
  addAccessToken: audited({
    apply: addAccessToken,
    audit: ({ token }) => ({ what: `make access token ${token.id} ("${token.name}", ${token.role})` }),
    updates: ["observers", "decider"],
  }),
  revokeAccess: audited({
    apply: revokeAccess,
    audit: ({ id }) => ({ what: `revoke access ${id}` }),
    updates: ["observers", "decider"],
  }),
  noteAccess: define({ apply: noteAccess, updates: ["decider"] }),
  raiseFeatureLevel: define({
    apply: applyFeatureLevel,
    touches: ALL,
    updates: ["observers", "decider", "runHosts"],
  }),
  noteLeader: define({ apply: noteLeader, updates: ["observers", "decider"] }),
  noteOutage: define({ apply: noteOutage, updates: ["observers", "decider"] }),
  noteGap: define({ apply: noteGap, updates: [] }),
  shortenGap: define({ apply: shortenGap, updates: [] }),
  noteCondition: define({ apply: noteCondition, updates: ["decider"] }),
  /** Only claims the entry's request ID, so that an attempt of that request that is still in flight is rejected. */
  closeRequest: define({
    apply: (_context, _command: { readonly type: "closeRequest" }) => ACCEPTED,
    updates: ["observers", "decider"],
  }),
};

type Table = typeof COMMANDS;

export type Command = Parameters<Table[keyof Table]["apply"]>[1];

/** A command, with a key that keeps it from being proposed twice concurrently. */
export type Chore = { readonly key: string; readonly command: Command };

/** The types of the commands that leave a record in the audit log. */
export type AuditedCommand = {
  [Type in keyof Table]: Table[Type]["audit"] extends null ? never : Type;
}[keyof Table];

/** A command with the metadata that its proposer adds. */
export type StampedCommand = {
  /** The leader's wall clock, Unix milliseconds. The state machine never lets time run backwards. */
  readonly atMs: number;
  /** The author, for the audit log: "leader", "file", "api:...". */
  readonly by: string;
  readonly command: Command;
  /** The client's request ID. A command with an ID that was already applied changes nothing and gets the first result. */
  readonly requestId?: string;
};

export function isCommandType(type: unknown): type is Command["type"] {
  return typeof type === "string" && Object.hasOwn(COMMANDS, type);
}

export function definitionOf({ type }: Command): Definition<Command> {
  // The annotation checks that each row's key is the `type` of its command.
  const table: { readonly [Each in Command as Each["type"]]: Definition<Each> } = COMMANDS;
  return table[type] as Definition<Command>;
}
