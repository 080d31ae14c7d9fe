import { hostname } from "node:os";
import type { Command } from "commander";
import { Argument, InvalidArgumentError, Option } from "commander";

import { DEFAULT_TLS_FOLDER, listCertificates, readCertificateFile } from "../../../common/tls/files.js";
import { TLS_ROLES, isTierName } from "../../../common/tls/identity.js";
import type { TlsRole } from "../../../common/tls/identity.js";
import { certificateDetails, printCertificates } from "../../tls/certificate-listing.js";
import { initCertificates, issueOne, renewCertificates } from "../../tls/certificates.js";
import type { FolderOptions, InitOptions, IssueOptions, RenewOptions } from "../../tls/certificates.js";
import type { Grant } from "../../../common/auth/roles.js";
import { ClusterduckError } from "../../../common/errors.js";
import { DEFAULT_INSTALLATION } from "../../../common/tls/authority.js";
import { isHostName } from "../../../common/net/host-name.js";
import { durationOption, parseTlsName, clusterOption, roleOption } from "../../input/options.js";
import type { GrantOptions } from "../../input/options.js";
import type { GlobalOptions } from "../../client/session.js";
import { printData, isTableFormat } from "../../output/print.js";
import { initSecrets } from "../../tls/init-secrets.js";
import type { CommandContext, DuckctlCommand } from "../command.js";

/** `duckctl tls`: manages the installation's CA and certificates. Works offline, without a coordinator. */
export function addTlsCommands(tls: DuckctlCommand, context: CommandContext): void {
  const { io } = context;
  defineTlsInit(tls.command("init"), context);

  withIssueOptions(tls.command("issue"))
    .addArgument(
      new Argument("<role>", "the kind of certificate; a coordinator is a member").choices(TLS_ROLES),
    )
    .addArgument(
      new Argument("<name>", "the ID of the coordinator or agent, or the name of the user").argParser(
        parseTlsName,
      ),
    )
    .addOption(hostOption())
    .option("--out <directory>", "output directory (default: --dir)")
    .option("--replace", "overwrite an existing certificate")
    .addOption(roleOption("the role of a client (default: admin)"))
    .addOption(clusterOption("limit a client or an agent to these clusters"))
    .description("issue a certificate; run this on the host that has the CA key")
    .action((role: TlsRole, name: string, _options, self: Command) => {
      const options = self.optsWithGlobals<IssueOptions & Partial<GrantOptions>>();
      return issueOne(io, { role, name, ...grantFor(role, options) }, options);
    });

  withIssueOptions(tls.command("renew"))
    .argument(
      "[file...]",
      "certificates to renew (default: those that expire soon or are from a replaced CA)",
    )
    .option("--all", "renew all certificates in the directory")
    .option("--authority", "renew the CA certificate; its key and the certificates it signed stay valid")
    .description("renew certificates, with new keys and the same identities")
    .action((files: string[], _options, self: Command) =>
      renewCertificates(io, files, self.optsWithGlobals<RenewOptions>()),
    );

  tls
    .command("show")
    .argument("<file...>")
    .description("show a certificate's identity, host names and expiry")
    .action(async (files: string[]) => {
      const certificates = await Promise.all(files.map((file) => readCertificateFile(file)));
      if (isTableFormat(tls.output))
        io.out(certificates.map((each) => certificateDetails(each, io.nowMs())).join("\n"));
      else printCertificates(io, tls.output.format, certificates);
    });

  tls
    .listCommand("list the certificates in a directory, and which are due for renewal")
    .addOption(folderOption())
    .action(async (_options, self: Command) => {
      const { output, dir } = self.optsWithGlobals<FolderOptions>();
      printCertificates(io, output, await listCertificates(dir));
    });
}

function grantFor(role: TlsRole, options: Partial<GrantOptions>): { readonly grant?: Grant } {
  const { role: grantedRole = "admin", cluster } = options;
  if (options.role === undefined && cluster === undefined) return {};
  if (role === "client") return { grant: { role: grantedRole, clusters: cluster ?? null } };
  if (role === "agent" && options.role === undefined && cluster !== undefined)
    return { grant: { role: "viewer", clusters: cluster } };
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `--role applies only to clients, and --cluster only to clients and agents`,
    { hint: "duckctl tls issue client NAME --role viewer" },
  );
}

export function defineTlsInit(init: DuckctlCommand, { io }: CommandContext): void {
  withIssueOptions(init)
    .description(
      "create a certificate authority (CA) and certificates for this host's coordinator, agent and duckctl; never replaces a CA",
    )
    .addOption(
      new Option("--cluster <name>", "the name of this installation")
        .default(DEFAULT_INSTALLATION)
        .argParser(parseInstallationName),
    )
    .addOption(
      new Option("--name <name>", "ID of this host's coordinator and agent")
        .default(hostname(), "this host's name")
        .argParser(parseTlsName),
    )
    .addOption(hostOption())
    .action((_options, self: Command) => initCertificates(io, self.optsWithGlobals<InitOptions>()));
}

function folderOption(): Option {
  return new Option("--dir <directory>", "directory of the CA and the certificates").default(
    DEFAULT_TLS_FOLDER,
  );
}

/** Adds the options of every command that signs certificates. */
function withIssueOptions(command: Command): Command {
  const description =
    "how long certificates are valid, from 10m up to the CA's expiry (default: 397d; ten years for the CA)";
  return command.addOption(folderOption()).addOption(durationOption("--lifetime <duration>", description));
}

function hostOption(): Option {
  return new Option(
    "--host <host...>",
    "host names and IP addresses of a coordinator (default: its ID, plus this host's addresses if it runs here)",
  ).argParser((text: string, before: readonly string[] | undefined) => {
    if (!isHostName(text))
      throw new InvalidArgumentError("expected a host name or an IP address, without a port");
    return [...(before ?? []), text];
  });
}

function parseInstallationName(text: string): string {
  if (isTierName(text)) return text;
  throw new InvalidArgumentError("expected up to 64 letters, digits or any of _ . -");
}

/** `duckctl secrets`. Works offline, without a coordinator. */
export function addSecretCommands(secrets: DuckctlCommand, { io }: CommandContext): void {
  secrets
    .command("init")
    .requiredOption("--dir <directory>", "directory of the files; created if it is missing")
    .description("create a Redis password, a CA, a passphrase and tokens; existing files are kept")
    .action(async (_options, self: Command) => {
      const { dir, output } = self.optsWithGlobals<GlobalOptions & { readonly dir: string }>();
      const files = await initSecrets(dir, io.nowMs());
      if (output === "json" || output === "yaml") return printData(io, output, files);
      for (const { file, isCreated } of files)
        io.out(output === "name" ? `${file}\n` : `${file} ${isCreated ? "created" : "unchanged"}\n`);
    });
}
