import { matchesName } from "../name-pattern.js";
import { counted } from "../../../common/text/plural.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import type { AgentCertificate, JoinTokenRecord } from "../access/model.js";
import { allows } from "../features.js";
import type { CommandResult, StateView } from "../model.js";

/*
 * Agents that joined with a token use self-signed certificates. The state maps each such agent to its fingerprints,
 * which are valid until the certificate expires or an operator removes the agent.
 */

const HINT = "create a new join token with duckctl agents add";

/** The minimum time between renewals, so that an agent cannot flood the log. */
const RENEWAL_GAP_MS = 86_400_000;

/** Registers the self-signed certificate that identifies an agent. */
export type CertifyAgentCommand = {
  readonly type: "certifyAgent";
  readonly agentId: string;
  readonly certificate: AgentCertificate;
  /** The agent's credential: a join token's ID, its current certificate's fingerprint, or the verified shared token. */
  readonly shown:
    | { readonly token: string }
    | { readonly certificate: string }
    | { readonly isSharedToken: true };
};

/** Handles both a join (with a token) and a renewal (with the current certificate). */
export function certifyAgent(context: ApplyContext, command: CertifyAgentCommand): CommandResult {
  const { state, atMs } = context;
  const { agentId, certificate, shown } = command;
  const refusal = refusalToCertify(state, command, atMs);
  if (refusal !== null) return refused("NOT_ADMITTED", refusal);
  const existing = unexpired(state.joinedAgents.get(agentId), atMs);
  if (hasFingerprint(existing, certificate.fingerprint)) return ACCEPTED;
  for (const [id, certificates] of state.joinedAgents) {
    // An expired certificate still shows that a token may register this name again.
    const mayRejoin =
      (allows(state, "expiredAgentRejoin") || hasUsedSharedToken(certificates)) && state.agents.has(id);
    if (!mayRejoin && unexpired(certificates, atMs).length === 0) state.joinedAgents.delete(id);
  }
  // The current certificate stays valid until it expires, because the agent may fail to save the new one.
  const presented = existing.filter(
    ({ fingerprint }) => "certificate" in shown && fingerprint === shown.certificate,
  );
  const isFromSharedToken = "isSharedToken" in shown || hasUsedSharedToken(presented);
  const added = isFromSharedToken ? { ...certificate, isFromSharedToken } : certificate;
  state.joinedAgents.set(agentId, [added, ...presented]);
  const token = "token" in shown ? state.joinTokens.get(shown.token) : undefined;
  if (token?.agents !== undefined) countTokenUse(context, token, token.agents);
  return ACCEPTED;
}

/** Why the certificate cannot be registered. Null if it can. */
export function refusalToCertify(
  state: Pick<StateView, "agents" | "joinedAgents" | "joinTokens" | "featureLevel">,
  { agentId, certificate, shown }: Omit<CertifyAgentCommand, "type">,
  atMs: number,
): string | null {
  const existing = unexpired(state.joinedAgents.get(agentId), atMs);
  // A retry after a lost response.
  if (hasFingerprint(existing, certificate.fingerprint)) return null;
  if ("certificate" in shown) {
    if (!hasFingerprint(existing, shown.certificate))
      return `The certificate of agent "${agentId}" is not registered with the coordinators: ${HINT}`;
    const isTooSoon = existing.some(({ endsAtMs }) => certificate.endsAtMs < endsAtMs + RENEWAL_GAP_MS);
    return isTooSoon ? `Agent "${agentId}" has already renewed its certificate in the last 24 hours` : null;
  }
  if ("isSharedToken" in shown) return sharedTokenRefusal(state, agentId, existing.length > 0);
  const token = state.joinTokens.get(shown.token);
  // Only a token for exactly this name shows that the operator means the existing agent.
  const isRejoin =
    allows(state, "expiredAgentRejoin") &&
    token?.agents?.names === agentId &&
    state.joinedAgents.has(agentId) &&
    existing.length === 0 &&
    state.agents.get(agentId)?.state !== "connected";
  return (
    agentTokenRefusal(token, agentId, atMs) ??
    (isRejoin ? null : nameRefusal(state, agentId, existing.length > 0))
  );
}

/** The shared token may take a free name, or that of a disconnected agent which joined with it. */
function sharedTokenRefusal(
  { agents, joinedAgents }: Pick<StateView, "agents" | "joinedAgents">,
  agentId: string,
  hasJoined: boolean,
): string | null {
  const existing = agents.get(agentId);
  if (existing === undefined && !hasJoined) return null;
  if (!hasUsedSharedToken(joinedAgents.get(agentId) ?? []))
    return `Agent "${agentId}" already exists, and did not join with the shared token: set another agent.id, or delete the old agent and its nodes with duckctl agents remove ${agentId}`;
  return existing?.state === "connected"
    ? `Agent "${agentId}" is still connected on ${existing.host}: wait until it disconnects, or set another agent.id`
    : null;
}

function hasUsedSharedToken(certificates: readonly AgentCertificate[]): boolean {
  return certificates.some(({ isFromSharedToken }) => isFromSharedToken === true);
}

function hasFingerprint(certificates: readonly AgentCertificate[], wanted: string): boolean {
  return certificates.some(({ fingerprint }) => fingerprint === wanted);
}

function agentTokenRefusal(token: JoinTokenRecord | undefined, agentId: string, atMs: number): string | null {
  if (token?.agents === undefined) return `The coordinators do not know this join token: ${HINT}`;
  const { end, expiresAtMs, agents } = token;
  if (end?.kind === "revoked")
    return `The join token was revoked at ${new Date(end.atMs).toISOString()}: ${HINT}`;
  if (end !== null)
    return `The join token has no uses left (it was valid for ${counted(agents.uses, "agent")}): ${HINT}`;
  if (expiresAtMs <= atMs) return `The join token expired at ${new Date(expiresAtMs).toISOString()}: ${HINT}`;
  return matchesName(agents.names, agentId)
    ? null
    : `The join token is for agents named "${agents.names}", but this agent's ID is "${agentId}"`;
}

/** Rejects an agent ID that is in use, also by an agent with a CA-signed certificate. Null if it is free. */
function nameRefusal(
  { agents }: Pick<StateView, "agents">,
  agentId: string,
  hasJoined: boolean,
): string | null {
  const existing = agents.get(agentId);
  if (existing === undefined && !hasJoined) return null;
  const where = existing === undefined ? "" : ` on ${existing.host}`;
  return `Agent "${agentId}" already exists${where}: choose another ID with --id, or delete the old agent and its nodes with duckctl agents remove ${agentId}`;
}

function countTokenUse(
  { state, atMs, by }: ApplyContext,
  token: JoinTokenRecord,
  agents: NonNullable<JoinTokenRecord["agents"]>,
): void {
  const used = agents.used + 1;
  const end = used < agents.uses ? null : ({ kind: "used", atMs, by } as const);
  state.joinTokens.set(token.id, { ...token, agents: { ...agents, used }, end });
}

function unexpired(
  certificates: readonly AgentCertificate[] | undefined,
  atMs: number,
): readonly AgentCertificate[] {
  return (certificates ?? []).filter(({ endsAtMs }) => endsAtMs > atMs);
}
