import { dirname, join, resolve } from "node:path";
import { filesOfPattern } from "../config/schema/tls.js";
import { CONFIG_DEFAULTS } from "../config/defaults.js";
import { readFileConfig } from "../config/load.js";
import type { FileConfig } from "../config/model.js";
import type { DaemonTlsConfig, TlsConfig } from "../config/schema/tls.js";
import { ClusterduckError } from "../errors.js";
import { createKeyPairFiles, defaultHosts, readAuthority, readPem, writeForCaOwner } from "../tls/files.js";
import { describeIdentity } from "../tls/identity.js";
import type { TlsRole } from "../tls/identity.js";
import { isInlinePem } from "../tls/material.js";
import type { CommonFlags, DaemonCommands } from "./command-line.js";
import { DEFAULT_INSTALLATION } from "../tls/authority.js";

/** Adds `gen-tls`, which writes certificates to the configured paths or next to the configuration file. */
export function addGenTlsCommand(
  { program, io, withCommonFlags }: DaemonCommands,
  options: {
    readonly role: TlsRole;
    /** The name of the program's configuration section. */
    readonly section: string;
    readonly settings: (config: FileConfig) => {
      readonly id: string;
      readonly tls: DaemonTlsConfig | null;
      readonly caKey?: string | null;
      /** Hosts that the certificate needs in addition to the default ones. */
      readonly hosts?: readonly string[];
    };
  },
): void {
  withCommonFlags(program.command("gen-tls"))
    .description(
      "create certificates at the configured paths, or next to the configuration file; never overwrites",
    )
    .action(async ({ config: file }: CommonFlags) => {
      const { id, tls: configured, caKey: configuredKey, hosts } = options.settings(readFileConfig(file));
      if (configured?.isAutomatic === true) {
        throw new ClusterduckError(
          "CONFIG_INVALID",
          `Cannot write certificates: ${options.section}.tls has no cert and key, so the ${options.section} creates its own`,
          "To create the CA: duckctl tls init --dir DIRECTORY",
        );
      }
      const tls = configured ?? defaultFiles(file, options.role);
      if (isInlinePem(tls.ca) || isInlinePem(tls.cert)) {
        throw new ClusterduckError(
          "CONFIG_INVALID",
          `Cannot write certificates: ${options.section}.tls contains inline certificates, not file paths`,
        );
      }
      const caKey = configuredKey ?? `${tls.ca}.key`;
      await createCertificate({ ...tls, caKey }, { role: options.role, name: id }, hosts);
      io.out([tls.ca, tls.cert, tls.key].map((each) => `${each}\n`).join(""));
      if (options.role === "member") await createAdminCert(io, file, { ca: tls.ca, caKey });
      if (configured === null) {
        io.err(
          `Add to ${file}:\n  ${options.section}: {tls: {ca: ${tls.ca}, cert: ${tls.cert}, key: ${tls.key}}}\n`,
        );
      }
    });
}

/** A coordinator, an agent and duckctl on one host share the CA but have their own certificates. */
function defaultFiles(configFile: string, role: TlsRole): TlsConfig {
  const pattern = CONFIG_DEFAULTS.raft.tls;
  const resolveFiles = (text: string): TlsConfig => filesOfPattern(resolve(join(dirname(configFile), text)));
  return role === "member"
    ? resolveFiles(pattern)
    : { ...resolveFiles(pattern.replace(".%s", `-${role}.%s`)), ca: resolveFiles(pattern).ca };
}

/** With TLS, a coordinator accepts commands only with a client certificate, so this creates one for an admin. */
async function createAdminCert(
  io: DaemonCommands["io"],
  configFile: string,
  authority: { readonly ca: string; readonly caKey: string },
): Promise<void> {
  const tls = { ...defaultFiles(configFile, "client"), ...authority };
  if ((await readPem(tls.cert)) !== null) return;
  await createCertificate(tls, { role: "client", name: "admin" });
  io.out(`${tls.cert}\n${tls.key}\n`);
  io.err(
    `For duckctl:\n  duckctl contexts set ${DEFAULT_INSTALLATION} --cacert ${tls.ca} --cert ${tls.cert} --key ${tls.key}\n`,
  );
}

/** Writes a certificate and its key. Creates the CA first if there is none. */
async function createCertificate(
  tls: TlsConfig & { readonly caKey: string },
  subject: { readonly role: TlsRole; readonly name: string },
  hosts: readonly string[] = [],
): Promise<void> {
  // Imported lazily, because a running daemon rarely needs it.
  const { createAuthority, issueCertificate } = await import("../tls/issue.js");
  const files = { cert: tls.ca, key: tls.caKey };
  const wallMs = Date.now();
  if ((await readPem(files.cert)) === null) {
    const authority = await createAuthority({ cluster: DEFAULT_INSTALLATION, wallMs });
    await createKeyPairFiles(
      files,
      authority,
      "a certificate authority",
      "If you remove the CA, you must replace every certificate that it has signed",
    );
  }
  const authority = await readAuthority(files);
  const identity = { ...subject, cluster: authority.cluster };
  const pair = await issueCertificate(authority, {
    identity,
    hosts: [...defaultHosts(subject), ...hosts],
    wallMs,
  });
  await writeForCaOwner({ role: subject.role, files: tls, caKey: tls.caKey }, () =>
    createKeyPairFiles(
      tls,
      pair,
      `a certificate for ${describeIdentity(subject)}`,
      "To replace the certificate, remove both files first; running programs reload them automatically",
    ),
  );
}
