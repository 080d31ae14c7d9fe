import { describeCaller } from "../../common/auth/roles.js";
import type { Caller } from "../../common/auth/roles.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Clock } from "../../common/async/clock.js";
import { bindService } from "../../common/grpc/service.js";
import type { BoundService } from "../../common/grpc/service.js";
import type { CertificateSummary } from "../../common/grpc/tls-listener.js";
import { createTokenCommand, verifyJoinToken } from "../../common/auth/join-token.js";
import type { JoinToken } from "../../common/auth/join-token.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { isSelfSigned, parseCertificates, validityAt } from "../../common/tls/certificate.js";
import { identityUri, isTlsName } from "../../common/tls/identity.js";
import type { TlsIdentity } from "../../common/tls/identity.js";
import { SELF_SIGNED_LIFETIME_MS } from "../../common/tls/renewal.js";
import type { TlsSource } from "../../common/tls/source.js";
import { AgentJoinService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { Replica } from "../replica/replica.js";
import { assertAccepted } from "../state/context.js";
import { refusalToCertify } from "../state/agents/joined-agents.js";
import type { CertifyAgent } from "../state/agents/joined-agents.js";
import type { StateView } from "../state/model.js";
import type { Allowances } from "./access/allowances.js";
import type { AuditNotes } from "./access/audit-notes.js";
import { byOf } from "./access/guard.js";

export type AgentJoinsOptions = {
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly tls: TlsSource | null;
  /** Where agents reach this coordinator. */
  readonly ownAddress: () => string;
  readonly allowances: Pick<Allowances, "request">;
  readonly notes: Pick<AuditNotes, "add">;
  readonly clock: Clock;
};

/** Hosts' clocks differ, and a certificate was made some time before it comes here. Milliseconds. */
const CLOCKS_DIFFER_MS = 10 * 60_000;

/** One that an agent makes has 800. */
const CERTIFICATE_CHARS_MAX = 8 * 1024;

/**
 * Lets agents join with a token, and renew what they are known by. Any coordinator answers: the log decides. Strangers may
 * call, so each is counted, and whoever shows something wrong stands in the audit trail.
 */
export function agentJoins(options: AgentJoinsOptions): BoundService {
  const { replica, tls, allowances, notes, clock } = options;

  /** Never by a name that a stranger has chosen: the trail has room for each name. */
  const noteRefusal = ({ from }: Caller, why: string, name = "unknown"): void =>
    notes.add({ by: byOf({ name, from }), what: "join as an agent", why, isRefused: true });

  const certify = async (command: Omit<CertifyAgent, "type">, who: Caller): Promise<void> => {
    const { agentId, certificate, shown } = command;
    // An answer was lost, or another coordinator was asked before. To repeat it writes nothing, whatever has become of the token.
    if (isKnown(replica.state, agentId, certificate.fingerprint)) return;
    // What is refused in any case need not go through the log. A token that is not known here may just have been made.
    const mayBeNew = "token" in shown && !replica.state.joinTokens.has(shown.token);
    const refusal = mayBeNew ? null : refusalToCertify(replica.state, command, clock.wallMs());
    if (refusal !== null) {
      noteRefusal(who, refusal, "token" in shown ? undefined : who.name);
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
        allowances.request(who);
        const { material } = withTls(tls);
        return { tier: material.identity.cluster, authorities: material.ca };
      },

      joinAgent: async ({ token: text, agentId, certificate: pem }, { who }) => {
        allowances.request(who);
        const { material } = withTls(tls);
        let token: JoinToken;
        try {
          token = assertForAgents(verifyJoinToken(text, replica.state.joinSecret, clock.wallMs()));
        } catch (thrown) {
          noteRefusal(who, messageOf(thrown));
          throw thrown;
        }
        const identity = { role: "agent", name: agentId, cluster: material.identity.cluster } as const;
        const certificate = readOwnMade(pem, identity, clock.wallMs());
        await certify({ agentId, certificate, shown: { token: token.id } }, who);
        return {
          authorities: material.ca,
          addresses: [...agentAddresses(replica.state, options.ownAddress())],
        };
      },

      renewAgent: async ({ certificate: pem }, { who, identity, certificate: shown }) => {
        allowances.request(who);
        const { material } = withTls(tls);
        if (identity?.role !== "agent" || shown === undefined) throw notJoined();
        if (pem !== "") {
          const certificate = readOwnMade(pem, identity, clock.wallMs());
          await certify(
            { agentId: identity.name, certificate, shown: { certificate: shown.fingerprint } },
            who,
          );
        }
        return { authorities: material.ca };
      },
    },
    "anybody",
  );
}

/** For who takes connections: an agent that has joined is as good as one with a certificate of the authority. */
export function isJoinedAgent(
  state: Pick<StateView, "joinedAgents">,
  certificate: CertificateSummary,
  wallMs: number,
): boolean {
  const { identity, fingerprint } = certificate;
  return (
    identity?.role === "agent" &&
    isKnown(state, identity.name, fingerprint) &&
    validityAt(certificate, wallMs) === "valid"
  );
}

function isKnown(
  { joinedAgents }: Pick<StateView, "joinedAgents">,
  id: string,
  fingerprint: string,
): boolean {
  return joinedAgents.get(id)?.some((each) => each.fingerprint === fingerprint) === true;
}

/** Where agents can go: on several hosts a loopback address leads nowhere. */
export function agentAddresses(state: Pick<StateView, "members">, own: string): readonly string[] {
  const members = [...state.members.values()].filter(({ removedAtMs }) => removedAtMs === null);
  const all = [...new Set([own, ...members.map(({ agentAddress }) => agentAddress)])];
  const known = all.filter((address) => address !== "");
  const reachable = known.filter((address) => !isLoopbackHost(address.replace(/:\d+$/, "")));
  return reachable.length === 0 ? known : reachable;
}

/** @throws ClusterduckError CONFLICT: without certificates agents come over a socket of the coordinator's host alone. */
export function withTls(tls: TlsSource | null): TlsSource {
  if (tls !== null) return tls;
  throw new ClusterduckError(
    "CONFLICT",
    "Agents cannot join: this coordinator has no TLS certificates and accepts only local connections",
    { hint: "Create certificates with duckctl tls init, and set coordinator: {tls: …}" },
  );
}

function assertForAgents(token: JoinToken): JoinToken {
  if (token.coordinatorId === "") return token;
  throw new ClusterduckError(
    "NOT_ADMITTED",
    `The join token is for coordinator "${token.coordinatorId}", not for an agent`,
    { hint: `Create a token for agents: ${createTokenCommand({ coordinatorId: "" })}` },
  );
}

function notJoined(): ClusterduckError {
  return new ClusterduckError(
    "PERMISSION_DENIED",
    "Only an agent that joined with a token can renew its certificate at a coordinator",
    { hint: "For a certificate signed by the CA, run duckctl tls renew on the host that has the CA key" },
  );
}

/**
 * Reads a certificate that an agent has made. It may say who the agent is, and nothing else: who has signed it himself could
 * have written anything.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
function readOwnMade(
  pem: string,
  identity: Pick<TlsIdentity, "role" | "name" | "cluster">,
  wallMs: number,
): { readonly fingerprint: string; readonly endsAtMs: number } {
  const invalid = (problem: string, hint?: string): ClusterduckError =>
    new ClusterduckError(
      "INVALID_ARGUMENT",
      `Cannot register the certificate of agent ${JSON.stringify(identity.name)}: ${problem}`,
      hint === undefined ? {} : { hint },
    );
  if (!isTlsName(identity.name))
    throw invalid("expected a name of up to 128 letters, digits or any of _ . : @ -");
  // Anything may stand there, and long texts take long to look through.
  if (pem.length > CERTIFICATE_CHARS_MAX)
    throw invalid(`it has ${pem.length} characters, the limit is ${CERTIFICATE_CHARS_MAX}`);
  const [certificate, ...others] = parseCertificates(pem, "the agent's certificate");
  const { uris, hosts, isAuthority, notBeforeMs, notAfterMs, fingerprint } = certificate;
  const isPlain = others.length === 0 && hosts.length === 0 && !isAuthority && isSelfSigned(certificate);
  if (!isPlain || uris.length !== 1 || uris[0] !== identityUri(identity))
    throw invalid(`expected one self-signed certificate for ${identityUri(identity)}, without host names`);
  if (
    notBeforeMs > wallMs ||
    notAfterMs <= wallMs ||
    notAfterMs > wallMs + SELF_SIGNED_LIFETIME_MS + CLOCKS_DIFFER_MS
  ) {
    const dates = [notBeforeMs, notAfterMs].map((ms) => new Date(ms).toISOString());
    throw invalid(
      `it is valid from ${dates[0]} to ${dates[1]}, but the coordinator's clock shows ${new Date(wallMs).toISOString()}`,
      "Check the clocks of the agent's host and the coordinator's host",
    );
  }
  return { fingerprint, endsAtMs: notAfterMs };
}
