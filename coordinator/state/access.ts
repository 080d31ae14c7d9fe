import { nodeKey } from "../../common/model/node.js";
import { MAX_AUDIT, MAX_REFUSALS, keepLast, keepShares, makeRoom } from "./bounds.js";
import type { Command } from "./commands.js";
import { ACCEPTED, refused } from "./context.js";
import type { Context } from "./context.js";
import { allows } from "./features.js";
import { describeJoiner } from "./join-tokens.js";
import type { AccessTokenRecord, AuditRecord, CommandResult } from "./model.js";
import type { State } from "./state.js";

/** So long after its end a token is still listed, milliseconds. */
const KEPT_MS = 30 * 86_400_000;
/** No session of the page lasts longer, milliseconds. */
export const SESSION_MAX_MS = 30 * 86_400_000;
const TOKENS_MAX = 1_000;
const REVOKED_SESSIONS_MAX = 10_000;
/** Within this time the same refusal is one line of the trail, milliseconds. */
export const JOINED_MS = 60_000;
/** Where it is among so many newest lines: each refusal is looked for. */
const JOINED_AMONG = 100;

export function addAccessToken(
  context: Context,
  { token }: Extract<Command, { type: "addAccessToken" }>,
): CommandResult {
  const { state, atMs, by } = context;
  const { accessTokens } = state;
  for (const { id, expiresAtMs } of accessTokens.values())
    if (expiresAtMs + KEPT_MS <= atMs) accessTokens.delete(id);
  const isOver = ({ expiresAtMs, revokedAtMs }: AccessTokenRecord): boolean =>
    allows(state, "madeRoom") && (revokedAtMs !== null || expiresAtMs <= atMs);
  if (!makeRoom(accessTokens, TOKENS_MAX, isOver))
    return refused(
      "CONFLICT",
      `The limit of ${TOKENS_MAX} access tokens is reached: revoke some, or wait until they expire`,
    );
  if (accessTokens.has(token.id)) return refused("CONFLICT", `Access token "${token.id}" already exists`);
  accessTokens.set(token.id, { ...token, by, madeAtMs: atMs, revokedAtMs: null });
  if (allows(state, "conditions")) {
    const { id, role, expiresAtMs } = token;
    const message = `Access token ${id} was created with role ${role}; it expires at ${new Date(expiresAtMs).toISOString()}`;
    context.emit({ type: "access.created", message, data: { token: id, role, by } });
  }
  return ACCEPTED;
}

/** Idempotent. Sessions are known to those who have them only: one that is revoked is remembered until it would have ended. */
export function revokeAccess(
  context: Context,
  { id }: Extract<Command, { type: "revokeAccess" }>,
): CommandResult {
  const { state, atMs, by } = context;
  const { accessTokens, revokedSessions } = state;
  const token = accessTokens.get(id);
  if (token !== undefined) {
    if (token.revokedAtMs !== null) return ACCEPTED;
    accessTokens.set(id, { ...token, revokedAtMs: atMs });
    if (allows(state, "conditions")) {
      const message = `Access token ${id} was revoked`;
      context.emit({ type: "access.revoked", message, data: { token: id, by } });
    }
    return ACCEPTED;
  }
  if (!id.startsWith(SESSION_PREFIX)) return refused("NOT_FOUND", `Access token "${id}" not found`);
  for (const [other, { untilMs }] of revokedSessions) if (untilMs <= atMs) revokedSessions.delete(other);
  if (revokedSessions.size >= REVOKED_SESSIONS_MAX)
    return refused(
      "CONFLICT",
      `Cannot revoke the session: the limit of ${REVOKED_SESSIONS_MAX} revoked sessions is reached`,
    );
  revokedSessions.set(id, { untilMs: atMs + SESSION_MAX_MS });
  return ACCEPTED;
}

/** Tells ids of sessions from those of tokens. */
export const SESSION_PREFIX = "session-";

/** What did not go through the log as a change of its own: refusals, sign-ins, and what proxies or the log itself were told. */
export function noteAccess(
  { state, index, atMs }: Context,
  { notes }: Extract<Command, { type: "noteAccess" }>,
): CommandResult {
  for (const note of notes) (note.isRefused ? state.refusals : state.audit).push({ ...note, index, atMs });
  boundTrail(state);
  return ACCEPTED;
}

/** Every change that somebody asked for is in the trail, by being in the log. */
export function audit({ state, index, atMs, by }: Context, command: Command, result: CommandResult): void {
  if (!by.startsWith(ASKED) || !allows(state, "access")) return;
  const change = describe(command);
  if (change === null) return;
  const { what, why = "" } = change;
  const isRefused = !result.isAccepted;
  const record: AuditRecord = {
    index,
    atMs,
    by: by.slice(ASKED.length),
    what,
    why: result.isAccepted ? why : result.message,
    isRefused,
    count: 1,
  };
  if (isRefused && allows(state, "fairTrail")) addRefusal(state.refusals, record);
  else state.audit.push(record);
  boundTrail(state);
}

/** Each connection has a port of its own: without it, what one caller repeats is the same. */
function addRefusal(refusals: AuditRecord[], record: AuditRecord): void {
  const refusal = { ...record, by: record.by.replace(/:\d+(?= via \S+$|$)/, "") };
  const newest = Math.max(0, refusals.length - JOINED_AMONG);
  for (let at = refusals.length - 1; at >= newest; at--) {
    const known = refusals[at];
    if (known === undefined || refusal.atMs - known.atMs >= JOINED_MS) break;
    if (known.what !== refusal.what || known.by !== refusal.by || known.why !== refusal.why) continue;
    refusals[at] = { ...known, count: known.count + 1 };
    return;
  }
  refusals.push(refusal);
}

function boundTrail(state: State): void {
  const { audit: changes, refusals } = state;
  if (allows(state, "fairTrail")) {
    keepShares(changes, MAX_AUDIT, whoOf);
    keepShares(refusals, MAX_REFUSALS, whoOf);
  }
  keepLast(changes, MAX_AUDIT);
  keepLast(refusals, MAX_REFUSALS);
}

/** Wherever it came from: `token "phone"`. */
export function whoOf({ by }: Pick<AuditRecord, "by">): string {
  const at = by.lastIndexOf(" at ");
  return at === -1 ? by : by.slice(0, at);
}

/** Before the name of whoever asked over the control service. */
const ASKED = "api:";

/** Null: what nobody asks for. */
function describe(command: Command): { readonly what: string; readonly why?: string } | null {
  switch (command.type) {
    case "applyConfig":
      return { what: "apply configuration", why: command.reason ?? "" };
    case "addNode":
      return { what: `add node ${nodeKey(command.node)}` };
    case "removeNode":
      return { what: `remove node ${nodeKey(command.node)}`, why: command.reason };
    case "setOverlay": {
      const { node, overlay } = command;
      if (overlay === null) return { what: `enable node ${nodeKey(node)}` };
      return { what: `set node ${nodeKey(node)} to ${overlay.kind}`, why: overlay.reason };
    }
    case "runTrigger":
      return { what: `run trigger ${command.cluster}/${command.trigger}` };
    case "removeAgent":
      return { what: `remove agent ${command.agentId}` };
    case "drainAgent":
      return { what: `drain the host of agent ${command.agentId}`, why: command.reason };
    case "undrainAgent":
      return { what: `undrain the host of agent ${command.agentId}` };
    case "moveRollout":
      return { what: `roll back balancer ${command.balancer}` };
    case "beginFailover":
      return { what: `promote node ${nodeKey({ cluster: command.cluster, addr: command.to })}` };
    case "removeMember":
      return { what: `remove coordinator ${command.memberId}` };
    case "addJoinToken":
      return {
        what: `make a join token for ${command.token.agents === undefined ? `coordinator ${command.token.coordinatorId}` : describeJoiner(command.token)}`,
      };
    case "revokeJoinToken":
      return { what: `revoke join token ${command.tokenId}` };
    case "certifyAgent":
      // That agents renew their certificates is nobody's wish.
      return "token" in command.shown
        ? { what: `join as agent ${command.agentId} with token ${command.shown.token}` }
        : null;
    case "addAccessToken":
      return {
        what: `make access token ${command.token.id} ("${command.token.name}", ${command.token.role})`,
      };
    case "revokeAccess":
      return { what: `revoke access ${command.id}` };
    default:
      return null;
  }
}
