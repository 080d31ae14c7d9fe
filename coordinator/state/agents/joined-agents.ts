import { matchesName } from "../name-pattern.js";
import { counted } from "../../../common/text/plural.js";
import { ACCEPTED, refused } from "../context.js";
import type { Context } from "../context.js";
import type { AgentCertificate, CommandResult, JoinTokenRecord, StateView } from "../model.js";

/*
 * Agents that have joined with a token. Nobody signs their certificates: this state says which one is whose, as long as it
 * lasts and nobody has removed the agent.
 */

const HINT = "create a new join token with duckctl agents add";

/** At most: nobody fills the log with certificates. Milliseconds. */
const RENEWED_EVERY_MS = 86_400_000;

/** Registers the self-signed certificate that identifies an agent. */
export type CertifyAgent = {
  readonly type: "certifyAgent";
  readonly agentId: string;
  readonly certificate: AgentCertificate;
  /** The agent's credential: the ID of a join token, or the fingerprint of its current certificate. */
  readonly shown: { readonly token: string } | { readonly certificate: string };
};

/** An agent is known by this certificate, because of a token or of the certificate that it has so far. */
export function certifyAgent(context: Context, command: CertifyAgent): CommandResult {
  const { state, atMs } = context;
  const { agentId, certificate, shown } = command;
  const refusal = refusalToCertify(state, command, atMs);
  if (refusal !== null) return refused("NOT_ADMITTED", refusal);
  const known = lasting(state.joinedAgents.get(agentId), atMs);
  if (isAmong(known, certificate.fingerprint)) return ACCEPTED;
  for (const [id, certificates] of state.joinedAgents)
    if (lasting(certificates, atMs).length === 0) state.joinedAgents.delete(id);
  // The one that it has counts until it ends: the agent may fail to keep the new one.
  const shownOne = known.filter(
    ({ fingerprint }) => "certificate" in shown && fingerprint === shown.certificate,
  );
  state.joinedAgents.set(agentId, [certificate, ...shownOne]);
  const token = "token" in shown ? state.joinTokens.get(shown.token) : undefined;
  if (token?.agents !== undefined) use(context, token, token.agents);
  return ACCEPTED;
}

/** Why an agent will not be known by a certificate; null: it will. */
export function refusalToCertify(
  state: Pick<StateView, "agents" | "joinedAgents" | "joinTokens">,
  { agentId, certificate, shown }: Omit<CertifyAgent, "type">,
  atMs: number,
): string | null {
  const known = lasting(state.joinedAgents.get(agentId), atMs);
  // The answer was lost, and it asks again.
  if (isAmong(known, certificate.fingerprint)) return null;
  if ("certificate" in shown) {
    if (!isAmong(known, shown.certificate))
      return `The certificate of agent "${agentId}" is not registered with the coordinators: ${HINT}`;
    const isSoon = known.some(({ endsAtMs }) => certificate.endsAtMs < endsAtMs + RENEWED_EVERY_MS);
    return isSoon ? `Agent "${agentId}" has already renewed its certificate in the last 24 hours` : null;
  }
  return (
    tokenRefusal(state.joinTokens.get(shown.token), agentId, atMs) ??
    nameRefusal(state, agentId, known.length > 0)
  );
}

function isAmong(certificates: readonly AgentCertificate[], wanted: string): boolean {
  return certificates.some(({ fingerprint }) => fingerprint === wanted);
}

function tokenRefusal(token: JoinTokenRecord | undefined, agentId: string, atMs: number): string | null {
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

/** Also one whose certificate an authority has signed has its name for itself. */
function nameRefusal(
  { agents }: Pick<StateView, "agents">,
  agentId: string,
  hasJoined: boolean,
): string | null {
  const known = agents.get(agentId);
  if (known === undefined && !hasJoined) return null;
  const where = known === undefined ? "" : ` on ${known.host}`;
  return `Agent "${agentId}" already exists${where}: choose another ID with --id, or remove the old agent with duckctl agents remove ${agentId}`;
}

function use(
  { state, atMs, by }: Context,
  token: JoinTokenRecord,
  agents: NonNullable<JoinTokenRecord["agents"]>,
): void {
  const used = agents.used + 1;
  const end = used < agents.uses ? null : ({ kind: "used", atMs, by } as const);
  state.joinTokens.set(token.id, { ...token, agents: { ...agents, used }, end });
}

function lasting(
  certificates: readonly AgentCertificate[] | undefined,
  atMs: number,
): readonly AgentCertificate[] {
  return (certificates ?? []).filter(({ endsAtMs }) => endsAtMs > atMs);
}
