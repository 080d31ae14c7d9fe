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
import { applyFeatureLevel } from "./raise-level.js";
import { moveRollout } from "./proxies/rollouts.js";
import { controlRestart, startRestart } from "./restarts/restarts.js";
import { stepRestart } from "./restarts/steps.js";
import { finishRun, startRun } from "./triggers/runs.js";
import { runTrigger } from "./triggers/create-runs.js";

type Definition<Each, Audit = Describe<Each> | null> = {
  /** Changes the state. Must be deterministic. */
  readonly apply: (context: ApplyContext, command: Each) => CommandResult;
  /** Describes the command for the audit log. Null if it is never proposed on behalf of a user. */
  readonly audit: Audit;
  /** The clusters to render again, in addition to those that the command's events name (removed or drained nodes). */
  readonly touches: (command: Each) => readonly string[] | "all";
  /** What is recomputed after the command. Choose true if the command can change the result; false saves the work. */
  readonly updates: {
    /** Which agent checks which node. */
    readonly observers: boolean;
    /** The decision loop. False for commands that cannot affect a decision, which are most of a busy log. */
    readonly decider: boolean;
    /** The hosts that triggers run on. The result is replicated state, so changing this needs a feature level. */
    readonly runHosts: boolean;
    /** The orders to agents to start and stop pool servers. */
    readonly pools: boolean;
    /** The findings about agents in the failover readiness checklist. */
    readonly agents: boolean;
  };
};

/** Returns null if this particular command is not recorded. */
type Describe<Each> = (command: Each, state: Pick<StateView, "featureLevel">) => AuditedChange | null;

/** Infers a row's command type from its apply function. */
function define<Each, Audit extends Describe<Each> | null>(
  row: Definition<Each, Audit>,
): Definition<Each, Audit> {
  return row;
}

const ALL = (): "all" => "all";
const NONE = (): readonly string[] => [];

const COMMANDS = {
  initialise: define({
    apply: initialise,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  applyConfig: define({
    apply: applyConfig,
    audit: ({ reason = "" }) => ({ what: "apply configuration", why: reason }),
    touches: ALL,
    updates: { observers: true, decider: true, runHosts: true, pools: false, agents: false },
  }),
  addNode: define({
    apply: addNode,
    audit: ({ node }) => ({ what: `add node ${nodeKey(node)}` }),
    touches: ({ node }) => [node.cluster],
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  removeNode: define({
    apply: removeNode,
    audit: ({ node, reason }) => ({ what: `remove node ${nodeKey(node)}`, why: reason }),
    touches: ({ node }) => [node.cluster],
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  declareNodes: define({
    apply: declareNodes,
    audit: null,
    touches: ({ nodes }) => nodes.map(({ cluster }) => cluster),
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: true },
  }),
  setOverlay: define({
    apply: setOverlay,
    audit: ({ node, overlay }) =>
      overlay === null
        ? { what: `enable node ${nodeKey(node)}` }
        : { what: `set node ${nodeKey(node)} to ${overlay.kind}`, why: overlay.reason },
    touches: ({ node }) => [node.cluster],
    updates: { observers: false, decider: true, runHosts: false, pools: false, agents: false },
  }),
  cut: define({
    apply: applyDecision,
    audit: null,
    touches: ({ transitions }) => transitions.map(({ node }) => node.cluster),
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  rotate: define({
    apply: reevaluateClusters,
    audit: null,
    touches: ({ clusters }) => clusters,
    updates: { observers: false, decider: true, runHosts: false, pools: false, agents: false },
  }),
  agentFound: define({
    apply: agentFound,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: true, pools: false, agents: true },
  }),
  agentLost: define({
    apply: agentLost,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: true },
  }),
  removeAgent: define({
    apply: removeAgent,
    audit: ({ agentId }) => ({ what: `remove agent ${agentId}` }),
    touches: ALL,
    updates: { observers: true, decider: true, runHosts: true, pools: false, agents: true },
  }),
  drainAgent: define({
    apply: drainAgent,
    audit: ({ agentId, reason }) => ({ what: `drain the host of agent ${agentId}`, why: reason }),
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: true },
  }),
  noteHandOver: define({
    apply: noteHandOver,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  undrainAgent: define({
    apply: undrainAgent,
    audit: ({ agentId }) => ({ what: `undrain the host of agent ${agentId}` }),
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: true },
  }),
  startRestart: define({
    apply: startRestart,
    audit: ({ settings: { cluster, command, reason } }) => ({
      what: `restart cluster ${cluster} with command ${command}`,
      why: reason,
    }),
    touches: NONE,
    updates: { observers: false, decider: true, runHosts: false, pools: false, agents: false },
  }),
  controlRestart: define({
    apply: controlRestart,
    audit: ({ action, cluster }) => ({ what: `${action} the restart of cluster ${cluster}` }),
    touches: NONE,
    updates: { observers: false, decider: true, runHosts: false, pools: false, agents: false },
  }),
  stepRestart: define({
    apply: stepRestart,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: true, runHosts: false, pools: false, agents: false },
  }),
  runTrigger: define({
    apply: runTrigger,
    audit: ({ cluster, trigger }) => ({ what: `run trigger ${cluster}/${trigger}` }),
    touches: NONE,
    updates: { observers: false, decider: true, runHosts: false, pools: false, agents: false },
  }),
  startRun: define({
    apply: startRun,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: false, runHosts: false, pools: false, agents: false },
  }),
  finishRun: define({
    apply: finishRun,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: false, runHosts: false, pools: false, agents: false },
  }),
  recordDelivery: define({
    apply: recordDelivery,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: false, runHosts: false, pools: false, agents: false },
  }),
  moveRollout: define({
    apply: moveRollout,
    audit: ({ balancer, step }, state) => {
      const isUndo = step.kind === "settled" && allows(state, "auditedUndo");
      return { what: `${isUndo ? "undo the rollback of" : "roll back"} balancer ${balancer}` };
    },
    touches: ALL,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  beginFailover: define({
    apply: beginFailover,
    audit: ({ cluster, to }) => ({ what: `promote node ${nodeKey({ cluster, addr: to })}` }),
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  endFailover: define({
    apply: endFailover,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  noteFailover: define({
    apply: noteFailover,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: true, runHosts: false, pools: false, agents: false },
  }),
  noteFence: define({
    apply: noteFence,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: false, runHosts: false, pools: false, agents: false },
  }),
  reviewFence: define({
    apply: reviewFence,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: false, runHosts: false, pools: false, agents: false },
  }),
  predict: define({
    apply: predict,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: false, runHosts: false, pools: false, agents: false },
  }),
  predictFence: define({
    apply: predictFence,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: false, runHosts: false, pools: false, agents: false },
  }),
  noteRecovery: define({
    apply: noteRecovery,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: false, runHosts: false, pools: false, agents: false },
  }),
  acknowledgeIncident: define({
    apply: acknowledgeIncident,
    audit: ({ id, untilMs }, state) => {
      if (!allows(state, "auditedAcknowledgements")) return null;
      const until = untilMs === null ? "" : ` until ${new Date(untilMs).toISOString()}`;
      return { what: `acknowledge incident ${id}${until}` };
    },
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  startServer: define({
    apply: startPoolServer,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: true, agents: false },
  }),
  noteServer: define({
    apply: noteServer,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  missServer: define({
    apply: missServer,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  stopServer: define({
    apply: stopPoolServer,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: true, agents: false },
  }),
  endServer: define({
    apply: endServer,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: true, agents: false },
  }),
  setMember: define({
    apply: setMember,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: true, pools: false, agents: false },
  }),
  removeMember: define({
    apply: markMemberRemoved,
    audit: ({ memberId }) => ({ what: `remove coordinator ${memberId}` }),
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: true, pools: false, agents: false },
  }),
  setJoinSecret: define({
    apply: setJoinSecret,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  addJoinToken: define({
    apply: addJoinToken,
    audit: ({ token }) => ({
      what: `make a join token for ${token.agents === undefined ? `coordinator ${token.coordinatorId}` : describeJoiner(token)}`,
    }),
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  revokeJoinToken: define({
    apply: revokeJoinToken,
    audit: ({ tokenId }) => ({ what: `revoke join token ${tokenId}` }),
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  certifyAgent: define({
    apply: certifyAgent,
    // Agents renew their certificates automatically. Only a join is recorded.
    audit: ({ agentId, shown }) =>
      "certificate" in shown
        ? null
        : {
            what: `join as agent ${agentId} with ${"token" in shown ? `token ${shown.token}` : "the shared token"}`,
          },
    touches: NONE,
    updates: { observers: false, decider: true, runHosts: false, pools: false, agents: false },
  }),
  addAccessToken: define({
    apply: addAccessToken,
    audit: ({ token }) => ({ what: `make access token ${token.id} ("${token.name}", ${token.role})` }),
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  revokeAccess: define({
    apply: revokeAccess,
    audit: ({ id }) => ({ what: `revoke access ${id}` }),
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  noteAccess: define({
    apply: noteAccess,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: true, runHosts: false, pools: false, agents: false },
  }),
  raiseFeatureLevel: define({
    apply: applyFeatureLevel,
    audit: null,
    touches: ALL,
    updates: { observers: true, decider: true, runHosts: true, pools: false, agents: false },
  }),
  noteLeader: define({
    apply: noteLeader,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  noteOutage: define({
    apply: noteOutage,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
  noteGap: define({
    apply: noteGap,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: false, runHosts: false, pools: false, agents: false },
  }),
  shortenGap: define({
    apply: shortenGap,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: false, runHosts: false, pools: false, agents: false },
  }),
  noteCondition: define({
    apply: noteCondition,
    audit: null,
    touches: NONE,
    updates: { observers: false, decider: true, runHosts: false, pools: false, agents: false },
  }),
  /** Only claims the entry's request ID, so that an attempt of that request that is still in flight is rejected. */
  closeRequest: define({
    apply: (_context, _command: { readonly type: "closeRequest" }) => ACCEPTED,
    audit: null,
    touches: NONE,
    updates: { observers: true, decider: true, runHosts: false, pools: false, agents: false },
  }),
};

type Table = typeof COMMANDS;

export type Command = Parameters<Table[keyof Table]["apply"]>[1];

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
