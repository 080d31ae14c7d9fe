import { describeCaller } from "../../common/auth/roles.js";
import type { Caller } from "../../common/auth/roles.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Clock } from "../../common/async/clock.js";
import { bindService } from "../../common/grpc/service.js";
import type { BoundService } from "../../common/grpc/service.js";
import type { CertificateSummary } from "../../common/grpc/sockets/tls-listener.js";
import { createTokenCommand, trustsPinnedCa, verifyJoinToken } from "../../common/auth/join-token.js";
import type { JoinToken } from "../../common/auth/join-token.js";
import { TOKENS_PER_FILE_MAX } from "../../common/auth/token-file.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { isSelfSigned, parseCertificates, publicPem, validityAt } from "../../common/tls/certificate.js";
import { identityUri, isTlsName } from "../../common/tls/identity.js";
import type { TlsIdentity } from "../../common/tls/identity.js";
import { SELF_SIGNED_LIFETIME_MS } from "../../common/tls/renewal.js";
import type { TlsSource } from "../../common/tls/source.js";
import { fromNodeRef } from "../../common/wire/values.js";
import { AgentJoinService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { Replica } from "../replica/replica.js";
import { assertAccepted } from "../replica/replica.js";
import { refusalToCertify } from "../state/agents/joined-agents.js";
import type { CertifyAgentCommand } from "../state/agents/joined-agents.js";
import { allows } from "../state/features.js";
import type { StateView } from "../state/model.js";
import type { CallerRateLimiter } from "./access/rate-limiter.js";
import type { AuditNotes } from "./access/audit-notes.js";
import { refusalNote, usageNote } from "./access/audit-notes.js";
import type { TokenFiles } from "./access/token-files.js";
import { balancerSetupOf, nodeSetupOf } from "./host-setup.js";

export type AgentJoinServiceOptions = {
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly tls: TlsSource | null;
  /** The address at which agents reach this coordinator. */
  readonly ownAddress: () => string;
  readonly rateLimiter: Pick<CallerRateLimiter, "chargeRequest">;
  readonly notes: Pick<AuditNotes, "add">;
  readonly tokenFiles: TokenFiles;
  readonly clock: Clock;
};

type Credential = CertifyAgentCommand["shown"];

/** Tolerance for clock skew between hosts, and for the time between creating a certificate and receiving it. */
const CLOCK_SKEW_MS = 10 * 60_000;

/** A certificate that an agent creates has about 800 characters. */
const CERTIFICATE_CHARS_MAX = 8 * 1024;

/**
 * Lets agents join with a token and renew their certificates. Any coordinator can handle a call, because the state
 * machine makes the decision. Callers need no client certificate, so every call is rate limited, and invalid
 * credentials are recorded in the audit log.
 */
export function agentJoinService(options: AgentJoinServiceOptions): BoundService {
  const { replica, tls, rateLimiter, notes, clock } = options;

  /** Audits a refused join. `name` must be authenticated, because the audit log has a separate quota per name. */
  const auditRefusal = ({ from }: Caller, reason: string, name = "unknown"): void =>
    notes.add(refusalNote({ name, from }, "join as an agent", reason));

  const certify = async (command: Omit<CertifyAgentCommand, "type">, who: Caller): Promise<void> => {
    const { agentId, certificate, shown: credential } = command;
    // A retry, after a lost response or a call to another coordinator. It succeeds even if the token has expired.
    if (isRegistered(replica.state, agentId, certificate.fingerprint)) return;
    // Reject early, without a log entry. An unknown token is the exception: it may not have been replicated here yet.
    const mayBeNew = "token" in credential && !replica.state.joinTokens.has(credential.token);
    const refusal = mayBeNew ? null : refusalToCertify(replica.state, command, clock.wallMs());
    if (refusal !== null) {
      auditRefusal(who, refusal, "certificate" in credential ? who.name : undefined);
      throw new ClusterduckError("NOT_ADMITTED", refusal);
    }
    const by = describeCaller({ name: `agent "${agentId}"`, from: who.from });
    const { result } = await replica.propose({ type: "certifyAgent", ...command }, `api:${by}`);
    assertAccepted(result);
  };

  return bindService(
    AgentJoinService,
    {
      getTier: async (_request, { who }) => {
        rateLimiter.chargeRequest(who);
        const { material } = requireTls(tls);
        return {
          tier: material.identity.cluster,
          authorities: publicPem(material.ca),
          clusterId: replica.state.clusterId,
        };
      },

      joinAgent: async ({ token: text, agentId, certificate: pem, sharedTokens }, { who }) => {
        rateLimiter.chargeRequest(who);
        const { material } = requireTls(tls);
        let shown: Credential;
        try {
          shown =
            sharedTokens.length > 0
              ? verifySharedTokens(sharedTokens, options)
              : verifyAgentToken(text, options);
        } catch (thrown) {
          auditRefusal(who, messageOf(thrown));
          throw thrown;
        }
        const identity = { role: "agent", name: agentId, cluster: material.identity.cluster } as const;
        const certificate = parseSelfSigned(pem, identity, clock.wallMs());
        if ("isSharedToken" in shown && !allows(replica.state, "sharedAgentToken"))
          throw new ClusterduckError(
            "UNREACHABLE",
            "Cannot join with the shared token yet: the coordinators are starting, or not all of them are upgraded",
          );
        await certify({ agentId, certificate, shown }, who);
        return {
          authorities: publicPem(material.ca),
          addresses: [...agentAddresses(replica.state, options.ownAddress())],
        };
      },

      renewAgent: async ({ certificate: pem }, { who, identity, certificate: current }) => {
        rateLimiter.chargeRequest(who);
        const { material } = requireTls(tls);
        if (identity?.role !== "agent" || current === undefined) throw notJoinedError();
        if (pem !== "") {
          const certificate = parseSelfSigned(pem, identity, clock.wallMs());
          await certify(
            { agentId: identity.name, certificate, shown: { certificate: current.fingerprint } },
            who,
          );
        }
        return { authorities: publicPem(material.ca), clusterId: replica.state.clusterId };
      },

      getHostSetup: async ({ node: wireNode, balancer }, { who, identity }) => {
        rateLimiter.chargeRequest(who);
        if (identity?.role !== "agent")
          throw new ClusterduckError(
            "PERMISSION_DENIED",
            "Only an agent with a certificate can set up its host",
          );
        const clusters = identity.grant?.clusters;
        const agent = { id: identity.name, isCertified: true, ...(clusters == null ? {} : { clusters }) };
        const ofBalancer = balancer === "" ? {} : balancerSetupOf(replica.state, balancer);
        if (wireNode === undefined) return ofBalancer;
        const node = fromNodeRef(wireNode);
        const ofNode = nodeSetupOf(replica.state, agent, node);
        notes.add(usageNote(who, `read the health checks of cluster ${node.cluster}`));
        return { ...ofNode, ...ofBalancer };
      },
    },
    "anybody",
  );
}

/** Whether a certificate is valid and belongs to a joined agent. Listeners trust it like one signed by the CA. */
export function isJoinedAgent(
  state: Pick<StateView, "joinedAgents">,
  certificate: CertificateSummary,
  wallMs: number,
): boolean {
  const { identity, fingerprint } = certificate;
  return (
    identity?.role === "agent" &&
    isRegistered(state, identity.name, fingerprint) &&
    validityAt(certificate, wallMs) === "valid"
  );
}

function isRegistered(
  { joinedAgents }: Pick<StateView, "joinedAgents">,
  id: string,
  fingerprint: string,
): boolean {
  return joinedAgents.get(id)?.some((each) => each.fingerprint === fingerprint) === true;
}

/** The coordinators' addresses for agents. Loopback addresses are omitted unless there are no others. */
export function agentAddresses(state: Pick<StateView, "members">, ownAddress: string): readonly string[] {
  const members = [...state.members.values()].filter(({ removedAtMs }) => removedAtMs === null);
  const all = [...new Set([ownAddress, ...members.map(({ agentAddress }) => agentAddress)])];
  const nonEmpty = all.filter((address) => address !== "");
  const reachable = nonEmpty.filter((address) => !isLoopbackHost(address.replace(/:\d+$/, "")));
  return reachable.length === 0 ? nonEmpty : reachable;
}

/** @throws ClusterduckError CONFLICT without TLS, because agents can then connect only over the local socket. */
export function requireTls(tls: TlsSource | null): TlsSource {
  if (tls !== null) return tls;
  throw new ClusterduckError(
    "CONFLICT",
    "Agents cannot join: this coordinator has no TLS certificates and accepts only local connections",
    { hint: "Create certificates with duckctl tls init, and set coordinator: {tls: …}" },
  );
}

function verifySharedTokens(tokens: readonly string[], { tokenFiles }: AgentJoinServiceOptions): Credential {
  if (tokens.slice(0, TOKENS_PER_FILE_MAX).some((token) => tokenFiles.find("agent", token) !== null))
    return { isSharedToken: true };
  throw new ClusterduckError(
    "NOT_ADMITTED",
    tokenFiles.isConfigured("agent")
      ? "The token in agent.join_token_file is not in coordinator.agent_token_file"
      : "The coordinator accepts no shared token: coordinator.agent_token_file is not set",
    { hint: "Give the agents and all coordinators the same token file" },
  );
}

function verifyAgentToken(text: string, { replica, tls, clock }: AgentJoinServiceOptions): Credential {
  const token = requireAgentToken(verifyJoinToken(text, replica.state.joinSecret, clock.wallMs()));
  if (trustsPinnedCa(tls, token.authority)) return { token: token.id };
  throw new ClusterduckError(
    "NOT_ADMITTED",
    "The join token is for a CA that this coordinator does not trust",
    {
      hint: `Create a new token: ${createTokenCommand(token)}`,
    },
  );
}

function requireAgentToken(token: JoinToken): JoinToken {
  if (token.coordinatorId === "") return token;
  throw new ClusterduckError(
    "NOT_ADMITTED",
    `The join token is for coordinator "${token.coordinatorId}", not for an agent`,
    { hint: `Create a token for agents: ${createTokenCommand({ coordinatorId: "" })}` },
  );
}

function notJoinedError(): ClusterduckError {
  return new ClusterduckError(
    "PERMISSION_DENIED",
    "Only an agent that joined with a token can renew its certificate at a coordinator",
    { hint: "For a certificate signed by the CA, run duckctl tls renew on the host that has the CA key" },
  );
}

/**
 * Parses and validates an agent's self-signed certificate. It may contain the agent's identity and nothing else,
 * because no CA has verified its contents.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
function parseSelfSigned(
  pem: string,
  identity: Pick<TlsIdentity, "role" | "name" | "cluster">,
  wallMs: number,
): { readonly fingerprint: string; readonly endsAtMs: number } {
  const invalid = (problem: string, hint?: string): ClusterduckError =>
    new ClusterduckError(
      "INVALID_ARGUMENT",
      `Cannot register the certificate of agent ${JSON.stringify(identity.name)}: ${problem}`,
      { hint },
    );
  if (!isTlsName(identity.name))
    throw invalid("expected a name of up to 128 letters, digits or any of _ . : @ -");
  // The input is untrusted, and parsing a long one is slow.
  if (pem.length > CERTIFICATE_CHARS_MAX)
    throw invalid(`it has ${pem.length} characters, the limit is ${CERTIFICATE_CHARS_MAX}`);
  const [certificate, ...others] = parseCertificates(pem, "the agent's certificate");
  const { uris, hosts, isAuthority, notBeforeMs, notAfterMs, fingerprint } = certificate;
  const isBareCertificate =
    others.length === 0 && hosts.length === 0 && !isAuthority && isSelfSigned(certificate);
  if (!isBareCertificate || uris.length !== 1 || uris[0] !== identityUri(identity))
    throw invalid(`expected one self-signed certificate for ${identityUri(identity)}, without host names`);
  if (
    notBeforeMs > wallMs ||
    notAfterMs <= wallMs ||
    notAfterMs > wallMs + SELF_SIGNED_LIFETIME_MS + CLOCK_SKEW_MS
  ) {
    const dates = [notBeforeMs, notAfterMs].map((ms) => new Date(ms).toISOString());
    throw invalid(
      `it is valid from ${dates[0]} to ${dates[1]}, but the coordinator's clock shows ${new Date(wallMs).toISOString()}`,
      "Check the clocks of the agent's host and the coordinator's host",
    );
  }
  return { fingerprint, endsAtMs: notAfterMs };
}
