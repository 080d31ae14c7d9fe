import { spawn } from "node:child_process";
import { closeSync, mkdirSync, openSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { atEnd, temporaryFolder } from "./at-end.js";
import { freePorts } from "./free-port.js";
import { needProgram } from "./needs.js";
import { until } from "./until.js";

export const EXIM_PASSWORD = "hunter2";

export type EximOptions = {
  /** If omitted, the server does not offer STARTTLS. */
  readonly tls?: { readonly cert: string; readonly key: string };
  /** Statements of the ACL for RCPT. A recipient that none of them refuses is accepted. */
  readonly acl?: string;
  /** Further main options. By default, AUTH is offered only over TLS. */
  readonly options?: string;
  readonly mechanism?: keyof typeof AUTHENTICATORS;
};

export type Exim = {
  readonly port: number;
  /** Uses implicit TLS. */
  readonly securePort: number;
  readonly log: () => string;
  /** In order of arrival. */
  readonly mails: () => readonly QueuedMail[];
};

type QueuedMail = {
  /** The log line of its arrival: sender, EHLO name, protocol and login. */
  readonly arrival: string;
  readonly recipients: readonly string[];
  readonly headers: string;
  readonly body: string;
};

const accepts = (user: string, password: string): string =>
  `server_condition = \${if and{{eq{${user}}{duck}}{eq{${password}}{${EXIM_PASSWORD}}}}}\nserver_set_id = ${user}`;
const AUTHENTICATORS = {
  PLAIN: `driver = plaintext\n${accepts("$auth2", "$auth3")}`,
  LOGIN: `driver = plaintext\nserver_prompts = Username:: : Password::\n${accepts("$auth1", "$auth2")}`,
  "CRAM-MD5": `driver = cram_md5\nserver_secret = ${EXIM_PASSWORD}\nserver_set_id = $auth1`,
};

/** A real Exim named mail.example.com. It queues every mail and delivers none. The user is "duck". */
export async function startExim(t: TestContext, settings: EximOptions = {}): Promise<Exim> {
  const program = needProgram("exim");
  const { tls, acl = "", mechanism = "PLAIN" } = settings;
  const { options = "auth_advertise_hosts = ${if def:tls_in_cipher {*}{}}" } = settings;
  const folder = await temporaryFolder(t);
  const [port = 0, securePort = 0] = await freePorts(2);
  const file = join(folder, "exim.conf");
  mkdirSync(join(folder, "spool"));
  writeFileSync(
    file,
    `exim_user = ${process.getuid?.()}
exim_group = ${process.getgid?.()}
spool_directory = ${folder}/spool
log_file_path = ${folder}/%slog
log_selector = +received_recipients +smtp_connection
pid_file_path = ${folder}/pid
primary_hostname = mail.example.com
keep_environment =
helo_lookup_domains =
queue_only
local_interfaces = 127.0.0.1
daemon_smtp_ports = ${port} : ${securePort}
tls_on_connect_ports = ${securePort}
${tls === undefined ? "tls_advertise_hosts =" : `tls_certificate = ${tls.cert}\ntls_privatekey = ${tls.key}`}
${options}
acl_smtp_rcpt = recipient
begin acl
recipient:
${acl}
accept
begin authenticators
login:
public_name = ${mechanism}
${AUTHENTICATORS[mechanism]}
`,
  );
  // Exim logs to standard error if a user other than root gives it a configuration.
  const mainLog = openSync(join(folder, "mainlog"), "a");
  const child = spawn(program, ["-C", file, "-bdf"], {
    stdio: ["ignore", "ignore", mainLog],
  });
  closeSync(mainLog);
  atEnd(t, () => void child.kill("SIGKILL"));
  const log = (): string => readOrEmpty(join(folder, "mainlog"));
  await until(
    () => log().includes("daemon started"),
    () => `exim4 listens: ${readOrEmpty(join(folder, "paniclog"))}`,
  );
  const input = join(folder, "spool", "input");
  // Log lines on standard error lack the mail's ID. IDs start with the time of arrival.
  const idAt = (at: number): string | undefined =>
    readdirSync(input)
      .filter((name) => name.endsWith("-H"))
      .sort()
      [at]?.slice(0, -2);
  const mails = (): readonly QueuedMail[] =>
    [...log().matchAll(/^\S+ \S+ (?:(\S+) )?(<= .*) for (.*)$/gm)].map(
      ([, id, arrival = "", recipients = ""], at) => ({
        arrival,
        recipients: recipients.split(" "),
        headers: readOrEmpty(join(input, `${id ?? idAt(at)}-H`)),
        body: readOrEmpty(join(input, `${id ?? idAt(at)}-D`)),
      }),
    );
  return { port, securePort, log, mails };
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
