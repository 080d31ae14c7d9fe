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
import { CLOSED_AT_ONCE } from "./connection.js";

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
      `its certificate is for ${whose}, not for a member`,
      `Check the address, or give the coordinator a certificate of its own: ${issueCommand("member")}`,
    );
  }
  const who = describeIdentity(identity);
  if (cluster !== null && identity.cluster !== cluster)
    return distrust(
      `it is ${who} of "${identity.cluster}", not of "${cluster}"`,
      "Check the address: it leads to another tier",
    );
  if (member !== undefined && identity.name !== member)
    return distrust(
      `its certificate is for ${who}, and member "${member}" was called`,
      "Correct the address of the one that was called (duckctl coordinators list), or give each coordinator a certificate of its own",
    );
  if (checkServerIdentity(host, given) === undefined) return undefined;
  return distrust(
    `its certificate, of ${who}, is for ${hosts.join(", ") || "no host"}, not for ${host}`,
    `Call it by one of these names, or give it another certificate: duckctl tls issue member ${identity.name} --host ${host} --replace`,
  );
}

/** What a failed call over TLS amounts to, with the names of our files, as its message should have them. */
export function explainTls(error: ClusterduckError, address: string, tls: TlsSource): ClusterduckError {
  const cert = nameOf(tls.config, "cert");
  if (error.code === "UNAUTHENTICATED" || error.code === "PERMISSION_DENIED") {
    // The coordinator speaks of the certificate that it was shown.
    return refused(
      `${address} refuses our certificate ${cert}: ${error.message}`,
      error,
      error.hint,
      error.code,
    );
  }
  if (error.code !== "UNREACHABLE") return error;
  if (/has expired/.test(error.message))
    return refused(
      `Cannot trust ${address}: its certificate, or that of its authority, has ended`,
      error,
      `${RENEW} where the authority's key is, then copy the new files to that host`,
    );
  if (/not yet valid/.test(error.message))
    return refused(
      `Cannot trust ${address}: its certificate is not valid yet`,
      error,
      "Compare the clocks of the two hosts: one of them is wrong",
    );
  if (/self-signed|unable to (get|verify)|signature failure/.test(error.message))
    return refused(
      `Cannot trust ${address}: its certificate is not signed by an authority in ${nameOf(tls.config, "ca")}`,
      error,
      "Name the ca.crt of that tier as ca; `duckctl tls show FILE` tells who signed what",
    );
  if (/certificate purpose/.test(error.message))
    return refused(
      `Cannot trust ${address}: its certificate is not a member's`,
      error,
      `Give the coordinator a certificate of its own: ${issueCommand("member")}`,
    );
  if (/wrong version number|packet length too long|EPROTO/i.test(error.message))
    return refused(
      `Cannot reach ${address} with TLS: what listens there speaks none`,
      error,
      "Name certificates in the coordinator's configuration (coordinator.tls), or none here",
      "UNREACHABLE",
    );
  const own = complaintOfTime(tls.material.own, tls.wallMs());
  // Whoever refuses us without a word probably does it for this.
  return own === null
    ? error
    : refused(`Cannot connect to ${address} with ${cert}: ${own.message}`, error, own.hint);
}

/** A coordinator with TLS breaks off whoever speaks none. */
export function explainPlain(error: ClusterduckError, address: string): ClusterduckError {
  if (error.code !== "UNREACHABLE" || !error.message.endsWith(CLOSED_AT_ONCE)) return error;
  return refused(
    `Cannot reach ${address}: what listens there closed the connection at once`,
    error,
    "A coordinator with TLS does that: name certificates (ca, cert and key) to connect with",
    "UNREACHABLE",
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
