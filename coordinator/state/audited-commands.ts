/** What the audit log records for each command. A new command does not compile until it is listed here. */
import { nodeKey } from "../../common/model/node.js";
import type { Command } from "./commands.js";
import { allows } from "./features.js";
import { describeJoiner } from "./join-tokens.js";
import type { StateView } from "./model.js";

type AuditedChange = { readonly what: string; readonly why?: string };
type Level = Pick<StateView, "featureLevel">;
/** Returns null if this particular command is not recorded. */
type Describe<Each> = (command: Each, state: Level) => AuditedChange | null;

/** Only coordinators propose these commands, never on behalf of a user. */
const INTERNAL = "internal";

const COMMANDS = {
  applyConfig: ({ reason = "" }) => ({ what: "apply configuration", why: reason }),
  addNode: ({ node }) => ({ what: `add node ${nodeKey(node)}` }),
  removeNode: ({ node, reason }) => ({ what: `remove node ${nodeKey(node)}`, why: reason }),
  setOverlay: ({ node, overlay }) =>
    overlay === null
      ? { what: `enable node ${nodeKey(node)}` }
      : { what: `set node ${nodeKey(node)} to ${overlay.kind}`, why: overlay.reason },
  runTrigger: ({ cluster, trigger }) => ({ what: `run trigger ${cluster}/${trigger}` }),
  acknowledgeIncident: ({ id, untilMs }, state) => {
    if (!allows(state, "auditedAcknowledgements")) return null;
    const until = untilMs === null ? "" : ` until ${new Date(untilMs).toISOString()}`;
    return { what: `acknowledge incident ${id}${until}` };
  },
  removeAgent: ({ agentId }) => ({ what: `remove agent ${agentId}` }),
  drainAgent: ({ agentId, reason }) => ({ what: `drain the host of agent ${agentId}`, why: reason }),
  undrainAgent: ({ agentId }) => ({ what: `undrain the host of agent ${agentId}` }),
  moveRollout: ({ balancer, step }, state) => {
    const isUndo = step.kind === "settled" && allows(state, "auditedUndo");
    return { what: `${isUndo ? "undo the rollback of" : "roll back"} balancer ${balancer}` };
  },
  beginFailover: ({ cluster, to }) => ({ what: `promote node ${nodeKey({ cluster, addr: to })}` }),
  removeMember: ({ memberId }) => ({ what: `remove coordinator ${memberId}` }),
  addJoinToken: ({ token }) => ({
    what: `make a join token for ${token.agents === undefined ? `coordinator ${token.coordinatorId}` : describeJoiner(token)}`,
  }),
  revokeJoinToken: ({ tokenId }) => ({ what: `revoke join token ${tokenId}` }),
  // Agents renew their certificates automatically. Only a join is recorded.
  certifyAgent: ({ agentId, shown }) =>
    "token" in shown ? { what: `join as agent ${agentId} with token ${shown.token}` } : null,
  addAccessToken: ({ token }) => ({ what: `make access token ${token.id} ("${token.name}", ${token.role})` }),
  revokeAccess: ({ id }) => ({ what: `revoke access ${id}` }),

  initialise: INTERNAL,
  declareNodes: INTERNAL,
  cut: INTERNAL,
  rotate: INTERNAL,
  agentFound: INTERNAL,
  agentLost: INTERNAL,
  noteHandOver: INTERNAL,
  startRun: INTERNAL,
  finishRun: INTERNAL,
  recordDelivery: INTERNAL,
  endFailover: INTERNAL,
  noteFailover: INTERNAL,
  startServer: INTERNAL,
  noteServer: INTERNAL,
  missServer: INTERNAL,
  stopServer: INTERNAL,
  endServer: INTERNAL,
  setMember: INTERNAL,
  setJoinSecret: INTERNAL,
  noteAccess: INTERNAL,
  closeRequest: INTERNAL,
  raiseFeatureLevel: INTERNAL,
  noteLeader: INTERNAL,
  noteOutage: INTERNAL,
  noteCondition: INTERNAL,
} as const satisfies {
  readonly [Type in Command["type"]]: Describe<Extract<Command, { type: Type }>> | typeof INTERNAL;
};

/** The commands that leave a record in the audit log. */
export type AuditedCommand = {
  [Type in Command["type"]]: (typeof COMMANDS)[Type] extends typeof INTERNAL ? never : Type;
}[Command["type"]];

/** Null: the command leaves no record. */
export function describeChange(command: Command, state: Level): AuditedChange | null {
  const describe = COMMANDS[command.type];
  return describe === INTERNAL ? null : (describe as Describe<Command>)(command, state);
}
