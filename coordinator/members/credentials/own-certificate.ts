/**
 * Where a coordinator's certificate comes from. With only `tls.ca` and `ca_key`, it issues one at each start and keeps
 * it in memory, so that all coordinators can share one read-only directory.
 */
import type { CoordinatorConfig } from "../../../common/config/schema/coordinator.js";
import type { TlsConfig } from "../../../common/config/schema/tls.js";
import { ClusterduckError } from "../../../common/errors.js";
import { parseAddress } from "../../../common/model/address.js";
import { localAddresses } from "../../../common/net/host-identity.js";
import { isHostName } from "../../../common/net/host-name.js";
import { DEFAULT_INSTALLATION, installationOfCa } from "../../../common/tls/authority.js";
import { isSelfSigned, isSignedBy } from "../../../common/tls/certificate.js";
import { defaultHosts } from "../../../common/tls/files.js";
import { readAuthorities, readTlsMaterial, tlsFileLabel } from "../../../common/tls/material.js";
import type { TlsMaterial } from "../../../common/tls/material.js";
import type { TlsSourceOptions } from "../../../common/tls/source.js";
import { advertisedAddress } from "../../../common/net/advertised-address.js";
import { certificateRenewer, loadIssuer, readSigner } from "./certificate-renewer.js";
import type { RenewerOptions } from "./certificate-renewer.js";

/** How a coordinator's `TlsSource` obtains and renews its certificate. */
export function ownCertificate(
  config: CoordinatorConfig,
  options: RenewerOptions,
): Pick<TlsSourceOptions, "read" | "renew"> {
  const { tls, caKey } = config;
  const renew = certificateRenewer(config, options);
  if (tls?.isAutomatic !== true || caKey === null) return { renew };
  return { renew, read: (last) => issueIfNeeded({ ...config, tls, caKey }, last, options.clock.wallMs()) };
}

/** Issues a certificate at the start, and whenever `ca_key` belongs to another CA. */
async function issueIfNeeded(
  config: CoordinatorConfig & { readonly tls: TlsConfig; readonly caKey: string },
  last: TlsMaterial | null,
  wallMs: number,
): Promise<TlsMaterial> {
  const { ca, authorities } = await readAuthorities(config.tls);
  const { key, signer } = await readSigner(config, ca);
  const refusal = (problem: string, hint: string): ClusterduckError =>
    new ClusterduckError(
      "CONFIG_INVALID",
      `Cannot use the CA "${signer.commonName}" in ${tlsFileLabel(config.tls, "ca")}: ${problem}`,
      hint,
    );
  if (!isSelfSigned(signer) && !isSignedBy(signer, authorities.filter(isSelfSigned), authorities))
    throw refusal("it is an intermediate CA, and its root CA is missing", "Append the root CA's certificate");
  if (last !== null && isSignedBy(last.own, [signer])) return { ...last, ca, authorities };
  const cluster = installationOfCa(signer.commonName) ?? DEFAULT_INSTALLATION;
  if (last !== null && last.identity.cluster !== cluster) {
    throw refusal(
      `it belongs to installation "${cluster}", but this is "${last.identity.cluster}"`,
      `A replacement CA needs the same name: duckctl tls init --cluster ${last.identity.cluster}`,
    );
  }
  const identity = { role: "member", name: config.id, cluster } as const;
  // An expired CA or a wrong clock must not prevent the start. The status reports both.
  const issuedAtMs = Math.min(Math.max(wallMs, signer.notBeforeMs), signer.notAfterMs - 1);
  const { issueCertificate } = await loadIssuer();
  const request = { identity, hosts: hostsOf(config), wallMs: issuedAtMs, isAutomatic: true };
  return readTlsMaterial({ ca, ...(await issueCertificate({ cert: ca, key }, request)) }, identity);
}

/** Every name and address at which others may reach this coordinator. */
function hostsOf({ id, grpc, http, advertise, raft, tlsHosts }: CoordinatorConfig): readonly string[] {
  const hostAddresses = localAddresses();
  const listening = [grpc, raft.address, http ?? grpc].map((listen) =>
    advertisedAddress({ listen, port: 1, advertise: null, hostAddresses }),
  );
  const hosts = [advertise, raft.advertise, ...listening].flatMap((text) => {
    const address = text === null ? null : parseAddress(text);
    // Certificates have neither the final dot of a name nor the zone of an IPv6 address.
    return address?.kind === "tcp" ? [address.host.replace(/\.$|%.*/, "")] : [];
  });
  return [...hosts.filter(isHostName), ...tlsHosts, ...defaultHosts({ role: "member", name: id })];
}
