import { isIP } from "node:net";
import { checkServerIdentity, connect } from "node:tls";
import type { ConnectionOptions, PeerCertificate, TLSSocket } from "node:tls";
import { ClusterduckError } from "../errors.js";
import type { Address } from "../model/address.js";
import { shownCertificate } from "../tls/certificate.js";
import { describeIdentity } from "../tls/identity.js";
import { contextOptions, nameOf } from "../tls/material.js";
import { endWithCertificate } from "../tls/peer-watch.js";
import type { TlsSource } from "../tls/source.js";
import { RENEW, complaintOfTime, issueCommand } from "../tls/words.js";
import { TransportError } from "./transport-error.js";

/**
 * What a gRPC client connects with: at every connection the certificates that are the newest then.
 * @param member Name in the server's certificate. Left out: any member's.
 * @param protocols Offered by ALPN beside HTTP/2.
 */
export function tlsConnector(
  address: string,
  tls: TlsSource,
  member?: string,
  protocols: readonly string[] = [],
): TlsConnector {
  return connectorWith(
    { address, member },
    () => ({ ...contextOptions(tls.material), ALPNProtocols: ["h2", ...protocols] }),
    () => tls.material.identity.cluster,
    tls,
  );
}

/** For whoever shows a token and has no certificate. @param ca PEM text of whom to trust. */
export function trustingConnector(address: string, ca: string): TlsConnector {
  return connectorWith(
    { address, member: undefined },
    () => ({ ca, minVersion: "TLSv1.3" }),
    () => null,
  );
}

/** For whoever does not know yet whom to trust. */
export function strangerConnector(): TlsConnector {
  return {
    open: (to) =>
      connect({ ...to, ALPNProtocols: ["h2"], servername: "clusterduck", rejectUnauthorized: false }),
    serverFingerprint: () => "",
  };
}

export type TlsConnector = {
  readonly open: (to: Address) => TLSSocket;
  /** Of the server's certificate, at the newest connection; empty before the first. */
  readonly serverFingerprint: () => string;
};

/** @param tier Whose coordinators are meant; null: those that the authority has made certificates for. */
function connectorWith(
  { address, member }: Pick<Called, "address" | "member">,
  context: () => ConnectionOptions,
  tier: () => string | null,
  tls: TlsSource | null = null,
): TlsConnector {
  let seen = "";
  return {
    open: (to) => {
      const host = to.kind === "tcp" ? to.host : "localhost";
      const socket = connect({
        ...to,
        ALPNProtocols: ["h2"],
        ...context(),
        // SNI knows no IP addresses (RFC 6066), and Node warns of them: any name will do, we compare names ourselves.
        servername: isIP(host) === 0 ? host : "clusterduck",
        checkServerIdentity: (_name, certificate) => {
          seen = shownCertificate(certificate.raw).fingerprint;
          return serverProblem({ address, host, member }, certificate, tier());
        },
      });
      if (tls !== null)
        socket.once("secureConnect", () => endWithCertificate(socket, tls, { onEnd: () => undefined }));
      return socket;
    },
    serverFingerprint: () => seen,
  };
}

type Called = { readonly address: string; readonly host: string; readonly member: string | undefined };

/**
 * Only a member of our tier, under the host name that we called: an agent's certificate makes no coordinator. Where
 * one member is meant, only that one: a certificate may be for several hosts, and its holder votes once.
 */
function serverProblem(
  { address, host, member }: Called,
  given: PeerCertificate,
  cluster: string | null,
): ClusterduckError | undefined {
  const { identity, commonName, hosts } = shownCertificate(given.raw);
  const distrust = (why: string, hint: string): ClusterduckError =>
    new ClusterduckError("UNAUTHENTICATED", `Cannot trust ${address}: ${why}`, { hint });
  if (identity?.role !== "member") {
    const whose = identity === null ? JSON.stringify(commonName) : describeIdentity(identity);
    return distrust(
      `its certificate is for ${whose}, not for a coordinator`,
      `Check the address, or issue a member certificate for the coordinator: ${issueCommand("member")}`,
    );
  }
  const who = describeIdentity(identity);
  if (cluster !== null && identity.cluster !== cluster)
    return distrust(
      `it is ${who} of "${identity.cluster}", not of "${cluster}"`,
      "Check the address: this coordinator belongs to a different installation",
    );
  if (member !== undefined && identity.name !== member)
    return distrust(
      `its certificate is for ${who}, but coordinator "${member}" was expected`,
      "Correct the coordinator's address (duckctl coordinators list), or give each coordinator its own certificate",
    );
  if (checkServerIdentity(host, given) === undefined) return undefined;
  return distrust(
    `the certificate of ${who} is valid for ${hosts.join(", ") || "no host"}, not for ${host}`,
    `Connect with one of these names, or issue a new certificate: duckctl tls issue member ${identity.name} --host ${host} --replace`,
  );
}

/** What a failed call over TLS amounts to, with the names of our files, as its message should have them. */
export function explainTls(error: ClusterduckError, address: string, tls: TlsSource): ClusterduckError {
  const cert = nameOf(tls.config, "cert");
  if (error.code === "UNAUTHENTICATED" || error.code === "PERMISSION_DENIED") {
    // The coordinator speaks of the certificate that it was shown.
    const what = error.code === "UNAUTHENTICATED" ? "rejected" : "does not allow this request with";
    return refused(
      `${address} ${what} the certificate ${cert}: ${error.message}`,
      error,
      error.hint,
      error.code,
    );
  }
  if (!(error instanceof TransportError) || error.code !== "UNREACHABLE") return error;
  const distrust = (why: string, hint: string): ClusterduckError =>
    refused(`Cannot trust ${address}: ${why}`, error, hint);
  switch (error.reason) {
    case "certificateExpired":
      return distrust(
        "its certificate or its CA certificate has expired",
        `Run ${RENEW} on the host that has the CA key, then copy the new files to the coordinator`,
      );
    case "certificateNotYetValid":
      return distrust(
        "its certificate is not valid yet",
        "Compare the clocks of the two hosts: one of them is wrong",
      );
    case "unknownIssuer":
      return distrust(
        `its certificate is not signed by a CA in ${nameOf(tls.config, "ca")}`,
        "Use the coordinators' ca.crt as the CA file; `duckctl tls show FILE` shows a certificate's issuer",
      );
    case "wrongPurpose":
      return distrust(
        "its certificate is not a coordinator certificate",
        `Issue a member certificate for the coordinator: ${issueCommand("member")}`,
      );
    case "notTls":
      return error.explained(
        `Cannot reach ${address} with TLS: the server does not use TLS`,
        "Configure certificates on the coordinator (coordinator.tls), or connect without certificates",
      );
    default: {
      const own = complaintOfTime(tls.material.own, tls.wallMs());
      // Whoever refuses us without a word probably does it for this.
      return own === null
        ? error
        : refused(`Cannot connect to ${address} with ${cert}: ${own.message}`, error, own.hint);
    }
  }
}

/** A coordinator with TLS breaks off whoever speaks none. */
export function explainPlain(error: ClusterduckError, address: string): ClusterduckError {
  if (!(error instanceof TransportError) || error.isSent || error.reason !== "closed") return error;
  return error.explained(
    `Cannot reach ${address}: the server closed the connection immediately`,
    "The coordinator may require TLS: connect with certificates (ca, cert and key)",
  );
}

function refused(
  message: string,
  cause: ClusterduckError,
  hint: string | undefined,
  code: ClusterduckError["code"] = "UNAUTHENTICATED",
): ClusterduckError {
  return new ClusterduckError(code, message, { cause, ...(hint === undefined ? {} : { hint }) });
}
