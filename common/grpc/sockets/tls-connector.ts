/** Opens a gRPC client's TLS connections, verifies the coordinator, and explains TLS failures. */
import { isIP } from "node:net";
import { checkServerIdentity, connect, createSecureContext } from "node:tls";
import type { ConnectionOptions, PeerCertificate, TLSSocket } from "node:tls";
import { ClusterduckError } from "../../errors.js";
import { memoizeByObject } from "../../memoize.js";
import type { Address } from "../../model/address.js";
import { shellArg } from "../../text/shell-quote.js";
import { parsePeerCertificate } from "../../tls/certificate.js";
import { describeHolders, describeIdentity } from "../../tls/identity.js";
import { tlsContextOptions, tlsFileLabel } from "../../tls/material.js";
import type { TlsMaterial } from "../../tls/material.js";
import { watchPeerCertificate } from "../../tls/peer-watch.js";
import type { TlsSource } from "../../tls/source.js";
import { RENEW_COMMAND, validityProblemOf, issueCommand } from "../../tls/problems.js";
import { TransportError } from "../transport-error.js";

/** Creating a context costs more than a handshake, and an agent would pay that for every refused connection. */
const secureContextOf = memoizeByObject((material: TlsMaterial) =>
  createSecureContext(tlsContextOptions(material)),
);

/**
 * Mutual TLS. Each new connection uses the current certificates.
 * @param member The coordinator id that the server's certificate must have. Default: any coordinator.
 * @param protocols Offered by ALPN in addition to HTTP/2.
 */
export function tlsConnector(
  address: string,
  tls: TlsSource,
  member?: string,
  protocols: readonly string[] = [],
  onOutdated: () => void = () => undefined,
): TlsConnector {
  return verifyingConnector(
    { address, member },
    () => ({ secureContext: secureContextOf(tls.material), ALPNProtocols: ["h2", ...protocols] }),
    () => tls.material.identity.cluster,
    (socket) => {
      const outbound = { own: tls.material.own, onOutdated };
      socket.once("secureConnect", () =>
        watchPeerCertificate(socket, tls, { onEnd: () => undefined, outbound }),
      );
    },
  );
}

/** TLS without a client certificate, for callers with a token. @param ca The trusted CA, in PEM. */
export function caOnlyConnector(address: string, ca: string): TlsConnector {
  return verifyingConnector(
    { address, member: undefined },
    () => ({ ca, minVersion: "TLSv1.3" }),
    () => null,
  );
}

/** TLS without verification, for a client that has no CA certificate yet. */
export function unverifiedConnector(): TlsConnector {
  return {
    open: (to) =>
      connect({ ...to, ALPNProtocols: ["h2"], servername: "clusterduck", rejectUnauthorized: false }),
    serverFingerprint: () => "",
  };
}

export type TlsConnector = {
  readonly open: (to: Address) => TLSSocket;
  /** The server certificate's fingerprint on the latest connection. Empty before the first. */
  readonly serverFingerprint: () => string;
};

/** Verifies the server. @param tier The installation that it must belong to; null accepts any that the CA signed. */
function verifyingConnector(
  { address, member }: Pick<Target, "address" | "member">,
  context: () => ConnectionOptions,
  tier: () => string | null,
  onOpen?: (socket: TLSSocket) => void,
): TlsConnector {
  let lastFingerprint = "";
  return {
    open: (to) => {
      const host = to.kind === "tcp" ? to.host : "localhost";
      const socket = connect({
        ...to,
        ALPNProtocols: ["h2"],
        ...context(),
        // SNI does not allow IP addresses (RFC 6066). Any name will do, because `checkServer` checks the host.
        servername: isIP(host) === 0 ? host : "clusterduck",
        checkServerIdentity: (_name, certificate) => {
          lastFingerprint = parsePeerCertificate(certificate.raw).fingerprint;
          return checkServer({ address, host, member }, certificate, tier());
        },
      });
      onOpen?.(socket);
      return socket;
    },
    serverFingerprint: () => lastFingerprint,
  };
}

type Target = { readonly address: string; readonly host: string; readonly member: string | undefined };

/**
 * The server must be a coordinator of this installation, with a certificate for the host that was called. If `member`
 * is set, the certificate must list that name too: it can cover several hosts, but has one vote per name.
 */
function checkServer(
  { address, host, member }: Target,
  given: PeerCertificate,
  installation: string | null,
): ClusterduckError | undefined {
  const { identity, names, commonName, hosts } = parsePeerCertificate(given.raw);
  const untrusted = (reason: string, hint: string): ClusterduckError =>
    new ClusterduckError("UNAUTHENTICATED", `Cannot trust ${address}: ${reason}`, { hint });
  if (identity?.role !== "member") {
    const subject = identity === null ? JSON.stringify(commonName) : describeIdentity(identity);
    return untrusted(
      `its certificate is for ${subject}, not for a coordinator`,
      `Check the address, or issue a member certificate for the coordinator: ${issueCommand("member")}`,
    );
  }
  const serverName = describeHolders(identity.role, names);
  if (installation !== null && identity.cluster !== installation)
    return untrusted(
      `it is ${serverName} of "${identity.cluster}", not of "${installation}"`,
      "Check the address: this coordinator belongs to a different installation",
    );
  if (member !== undefined && !names.includes(member))
    return untrusted(
      `its certificate is for ${serverName}, but coordinator "${member}" was expected`,
      "Correct the coordinator's address (duckctl coordinators list), or give each coordinator its own certificate",
    );
  if (checkServerIdentity(host, given) === undefined) return undefined;
  // --host replaces the certificate's hosts, which other clients may use.
  const allHosts = [...hosts, host].map((each) => shellArg(each)).join(" ");
  return untrusted(
    `the certificate of ${serverName} is valid for ${hosts.join(", ") || "no host"}, not for ${host}`,
    names.length > 1
      ? `Connect with one of these names, or add ${host} to the shared certificate`
      : `Connect with one of these names, or issue a new certificate: duckctl tls issue member ${identity.name} --host ${allHosts} --replace`,
  );
}

/** Rewrites the error of a TLS call to name the local files involved and the remedy. */
export function explainTls(error: ClusterduckError, address: string, tls: TlsSource): ClusterduckError {
  const cert = tlsFileLabel(tls.config, "cert");
  if (error.code === "UNAUTHENTICATED" || error.code === "PERMISSION_DENIED") {
    // The server's message is about this client's certificate.
    const verb = error.code === "UNAUTHENTICATED" ? "rejected" : "does not allow this request with";
    return authError(
      `${address} ${verb} the certificate ${cert}: ${error.message}`,
      error,
      error.hint,
      error.code,
    );
  }
  if (!(error instanceof TransportError) || error.code !== "UNREACHABLE") return error;
  const untrusted = (reason: string, hint: string): ClusterduckError =>
    authError(`Cannot trust ${address}: ${reason}`, error, hint);
  switch (error.reason) {
    case "certificateExpired":
      return untrusted(
        "its certificate or its CA certificate has expired",
        `Run ${RENEW_COMMAND} on the host that has the CA key, then copy the new files to the coordinator`,
      );
    case "certificateNotYetValid":
      return untrusted(
        "its certificate is not valid yet",
        "Compare the clocks of the two hosts: one of them is wrong",
      );
    case "unknownIssuer":
      return untrusted(
        `its certificate is not signed by a CA in ${tlsFileLabel(tls.config, "ca")}`,
        "Use the coordinators' ca.crt as the CA file; `duckctl tls show FILE` shows a certificate's issuer",
      );
    case "wrongPurpose":
      return untrusted(
        "its certificate is not a coordinator certificate",
        `Issue a member certificate for the coordinator: ${issueCommand("member")}`,
      );
    case "notTls":
      return error.explained(
        `Cannot reach ${address} with TLS: the server does not use TLS`,
        "Configure certificates on the coordinator (coordinator.tls), or connect without certificates",
      );
    default: {
      const validityProblem = validityProblemOf(tls.material.own, tls.wallMs());
      // If the client's own certificate is outside its validity period, that is the likely cause.
      return validityProblem === null
        ? error
        : authError(
            `Cannot connect to ${address} with ${cert}: ${validityProblem.message}`,
            error,
            validityProblem.hint,
          );
    }
  }
}

/** Adds a hint for a client without TLS, because a server with TLS just closes its connection. */
export function explainPlaintext(error: ClusterduckError, address: string): ClusterduckError {
  if (!(error instanceof TransportError) || error.isSent || error.reason !== "closed") return error;
  return error.explained(
    `Cannot reach ${address}: the server closed the connection immediately`,
    "The coordinator may require TLS: connect with certificates (ca, cert and key)",
  );
}

function authError(
  message: string,
  cause: ClusterduckError,
  hint: string | undefined,
  code: ClusterduckError["code"] = "UNAUTHENTICATED",
): ClusterduckError {
  return new ClusterduckError(code, message, { cause, ...(hint === undefined ? {} : { hint }) });
}
