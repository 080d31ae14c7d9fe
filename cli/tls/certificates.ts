/** Implements `duckctl tls init`, `issue` and `renew`. Here, `cluster` is the installation's name. */
import { installationOfCa } from "../../common/tls/authority.js";
import { isSignedBy, parseCertificates } from "../../common/tls/certificate.js";
import { isRenewalDue } from "../../common/tls/renewal.js";
import {
  authorityFiles,
  createKeyPairFiles,
  defaultHosts,
  leafFiles,
  listCertificates,
  readAuthority,
  readCertificateFile,
  replaceFile,
  withLoopback,
  writeForCaOwner,
} from "../../common/tls/files.js";
import type { CertificateFile, PairFiles, SigningCa } from "../../common/tls/files.js";
import { describeIdentity } from "../../common/tls/identity.js";
import type { TlsIdentity, TlsRole } from "../../common/tls/identity.js";
import type { KeyPair } from "../../common/tls/issue.js";
import { replaceKeyPairFiles } from "../../common/tls/replace-pair.js";
import { assertTrustedAt, pairFilesOf, requireRenewable } from "./replacement-checks.js";
import { printCertificates } from "./certificate-listing.js";
import type { CliIo } from "../io.js";
import type { GlobalOptions } from "../client/session.js";

export type FolderOptions = GlobalOptions & { readonly dir: string; readonly lifetime?: number };

export type InitOptions = FolderOptions & {
  readonly cluster: string;
  readonly name: string;
  readonly host?: readonly string[];
};

/** Creates a CA, and certificates for this host's coordinator, agent and duckctl. */
export async function initCertificates(io: CliIo, options: InitOptions): Promise<void> {
  const { dir, cluster, name } = options;
  const { createAuthority, issueCertificate } = await loadIssuer();
  const wallMs = io.nowMs();
  const authority = await createAuthority({ cluster, wallMs });
  const leaves = [
    { role: "member", name },
    { role: "agent", name },
    { role: "client", name: "admin" },
  ] as const;
  const files = authorityFiles(dir);
  // Issue all certificates before writing any file, so that an invalid option leaves nothing behind.
  const issued = await Promise.all(
    leaves.map(async (identity) => ({
      identity,
      pair: await issueCertificate(authority, {
        identity: { ...identity, cluster },
        hosts: hostsOf(identity, identity.role === "member" ? options.host : undefined),
        wallMs,
        ...(options.lifetime === undefined ? {} : { lifetimeMs: options.lifetime }),
      }),
    })),
  );
  await createKeyPairFiles(
    files,
    authority,
    "a certificate authority",
    "issue certificates from the existing CA with `duckctl tls issue`; hosts that trust it would not trust a new CA",
  );
  // Existing certificates were signed by a CA that is gone, so they can be overwritten.
  for (const { identity, pair } of issued) await replaceKeyPairFiles(leafFiles(dir, identity), pair);
  printCertificates(io, options.output, await listCertificates(dir));
  if (options.output !== "table" && options.output !== "wide") return;
  const tlsSetting = (role: TlsRole, of: string): string => {
    const { cert, key } = leafFiles(dir, { role, name: of });
    return `{ca: ${files.cert}, cert: ${cert}, key: ${key}}`;
  };
  const client = leafFiles(dir, { role: "client", name: "admin" });
  io.err(
    [
      "",
      "Add to this host's configuration:",
      `  coordinator: {tls: ${tlsSetting("member", name)}}`,
      `  agent: {tls: ${tlsSetting("agent", name)}}`,
      "For duckctl:",
      `  duckctl contexts set ${cluster} --cacert ${files.cert} --cert ${client.cert} --key ${client.key}`,
      `Keep ${files.key} secret: it can sign a certificate for any identity. For other hosts, use: duckctl tls issue`,
      "",
    ].join("\n"),
  );
}

export type IssueOptions = FolderOptions & {
  readonly host?: readonly string[];
  readonly out?: string;
  readonly replace?: true;
};

export async function issueOne(
  io: CliIo,
  holder: Omit<TlsIdentity, "cluster">,
  options: IssueOptions,
): Promise<void> {
  const { issueCertificate } = await loadIssuer();
  const authority = await readAuthority(authorityFiles(options.dir));
  const files = leafFiles(options.out ?? options.dir, holder);
  const replaced = options.replace === true ? await readCertificateFile(files.cert).catch(() => null) : null;
  if (replaced !== null) await assertTrustedAt(files.cert, authority);
  // A certificate that is still trusted is in use, and its peers accept only its installation's name.
  if (
    replaced?.certificate.identity &&
    isSignedBy(replaced.certificate, parseCertificates(authority.cert, "ca.crt"))
  )
    requireRenewable(replaced, authority);
  const pair = await issueCertificate(authority, {
    identity: { ...holder, cluster: authority.cluster },
    ...(replaced?.certificate.names.includes(holder.name) === true
      ? { names: replaced.certificate.names }
      : {}),
    hosts: hostsOf(
      holder,
      options.host ?? (holder.role === "member" ? replaced?.certificate.hosts : undefined),
    ),
    wallMs: io.nowMs(),
    ...(options.lifetime === undefined ? {} : { lifetimeMs: options.lifetime }),
  });
  await writeForCaOwner({ role: holder.role, files, caKey: authorityFiles(options.dir).key }, () =>
    options.replace === true
      ? replaceKeyPairFiles(files, pair)
      : createKeyPairFiles(
          files,
          pair,
          `a certificate for ${describeIdentity(holder)}`,
          `duckctl tls renew ${files.cert}, or --replace`,
        ),
  );
  printCertificates(io, options.output, [await readCertificateFile(files.cert)]);
  if (options.output === "table" || options.output === "wide")
    io.err(
      `The private key is ${files.key}. Copy both files together with ${authorityFiles(options.dir).cert}\n`,
    );
}

export type RenewOptions = FolderOptions & { readonly all?: true; readonly authority?: true };

export async function renewCertificates(
  io: CliIo,
  paths: readonly string[],
  options: RenewOptions,
): Promise<void> {
  const { issueCertificate, renewAuthority } = await loadIssuer();
  const files = authorityFiles(options.dir);
  const wallMs = io.nowMs();
  const stored = await readAuthority(files);
  const authority =
    options.authority === true ? { ...stored, ...(await renewAuthority(stored, { wallMs })) } : stored;
  const renewed: { readonly role: TlsRole; readonly files: PairFiles; readonly pair: KeyPair }[] = [];
  const selected =
    paths.length > 0
      ? await Promise.all(paths.map((file) => readCertificateFile(file)))
      : await selectInFolder(options, authority, wallMs);
  for (const found of selected) {
    const identity = requireRenewable(found, authority);
    await assertTrustedAt(found.file, authority);
    const pair = await issueCertificate(authority, {
      identity,
      names: found.certificate.names,
      hosts: found.certificate.hosts,
      wallMs,
      ...(options.lifetime === undefined ? {} : { lifetimeMs: options.lifetime }),
    });
    renewed.push({ role: identity.role, files: await pairFilesOf(found.file, identity), pair });
  }
  for (const each of renewed)
    await writeForCaOwner({ ...each, caKey: files.key }, () => replaceKeyPairFiles(each.files, each.pair));
  const written = renewed.map((each) => each.files.cert);
  if (options.authority === true) {
    await replaceFile(files.cert, authority.cert, 0o644);
    written.unshift(files.cert);
  }
  if (written.length === 0) {
    io.err("No certificate expires soon; use --all to renew them anyway\n");
    return;
  }
  printCertificates(io, options.output, await Promise.all(written.map((cert) => readCertificateFile(cert))));
  io.err("Copy the new files to the hosts that use them; running programs reload them automatically\n");
}

/** Selects what expires soon or is from a replaced CA. Certificates from a third party's CA are left alone. */
async function selectInFolder(
  options: RenewOptions,
  authority: SigningCa,
  wallMs: number,
): Promise<readonly CertificateFile[]> {
  if (options.authority === true && options.all !== true) return [];
  return (await listCertificates(options.dir)).filter(({ certificate }) => {
    if (certificate.identity === null || installationOfCa(certificate.issuer) === null) return false;
    const isFromReplacedCa =
      certificate.identity.cluster === authority.cluster && !isSignedBy(certificate, [authority.certificate]);
    return options.all === true || isFromReplacedCa || isRenewalDue(certificate, wallMs);
  });
}

function hostsOf(
  holder: { readonly role: TlsRole; readonly name: string },
  given: readonly string[] | undefined,
): readonly string[] {
  if (given === undefined) return defaultHosts(holder);
  return withLoopback(holder.role, given);
}

/** Imported lazily, because it takes longer to load than the rest of duckctl. */
function loadIssuer() {
  return import("../../common/tls/issue.js");
}
