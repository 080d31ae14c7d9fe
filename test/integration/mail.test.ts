/** Mail as a real server of Debian's takes it, with STARTTLS and with TLS from the beginning. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePorts } from "../support/free-port.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";

const PASSWORD = "hunter2";

longTest("a mail reaches its server after a login over TLS, whichever way that begins", async (t) => {
  // On this host itself, mail goes without TLS.
  const host = Object.values(networkInterfaces())
    .flatMap((each) => each ?? [])
    .find(({ family, internal }) => family === "IPv4" && !internal)?.address;
  if (host === undefined) {
    t.skip("this host has no address but loopback ones");
    return;
  }
  const tls = await createTlsTier();
  atEnd(t, () => tls.remove());
  const { ca, cert, key } = await tls.issue("member", "mail", { hosts: [host] });
  const server = await startMailServer(t, { cert, key });
  const mail = `type: notify, via: mail, from: duck@example.com, to: ops@example.com, username: duck, password: ${PASSWORD}`;
  const triggerTo = (url: string): string => `{on: nodes, do: {${mail}, server: "${url}"}}`;
  const tier = await startCoordinatorTier(t, {
    size: 1,
    env: () => ({ ...process.env, NODE_EXTRA_CA_CERTS: ca }),
    yaml: `clusters:
  starttls: {type: tcp, triggers: [${triggerTo(`smtp://${host}:${server.port}`)}]}
  implicit: {type: tcp, triggers: [${triggerTo(`smtps://${host}:${server.securePort}`)}]}
`,
  });
  await tier.settled();

  for (const cluster of ["starttls", "implicit"]) await succeed(tier, "nodes", "add", cluster, "10.0.0.1:80");
  await until(
    () => server.mails().length === 2,
    () => `two mails: ${server.log()}`,
  );
  const runs = await until(async () => {
    const out = await succeed(tier, "triggers", "runs", "-o", "json");
    const all = JSON.parse(out) as { readonly outcome: string; readonly outputTail: string }[];
    return all.every(({ outcome }) => outcome === "succeeded") && all;
  }, "both are recorded");

  for (const cluster of ["starttls", "implicit"])
    assert.ok(server.mails().some((text) => text.includes(`${cluster} now has 1 node.`)));
  // `esmtpsa`: over TLS, and logged in.
  const taken = server.log().match(/ <= duck@example\.com .* P=esmtpsa X=TLS.* A=plain:duck /g);
  assert.equal(taken?.length, 2, server.log());
  for (const { outputTail } of runs) assert.match(outputTail, /^250 OK id=/);
});

/** It takes mail from those who log in, which it lets nobody do without TLS, and keeps all of it. */
async function startMailServer(t: TestContext, files: { readonly cert: string; readonly key: string }) {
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
pid_file_path = ${folder}/pid
primary_hostname = mail.example.com
keep_environment =
queue_only
daemon_smtp_ports = ${port} : ${securePort}
tls_on_connect_ports = ${securePort}
tls_certificate = ${files.cert}
tls_privatekey = ${files.key}
tls_advertise_hosts = *
auth_advertise_hosts = \${if def:tls_in_cipher {*}{}}
acl_smtp_rcpt = known
begin acl
known:
  accept authenticated = *
begin authenticators
plain:
  driver = plaintext
  public_name = PLAIN
  server_condition = \${if and{{eq{$auth2}{duck}}{eq{$auth3}{${PASSWORD}}}}}
  server_set_id = $auth2
`,
  );
  const child = spawn("exim4", ["-C", file, "-bdf"], {
    env: { ...process.env, PATH: `${process.env["PATH"]}:/usr/sbin` },
    stdio: "ignore",
  });
  atEnd(t, () => void child.kill("SIGKILL"));
  const log = (): string => textOf(join(folder, "mainlog"));
  await until(
    () => log().includes("daemon started"),
    () => `exim4 listens: ${textOf(join(folder, "paniclog"))}`,
  );
  const input = join(folder, "spool", "input");
  return {
    ...{ port, securePort, log },
    mails: (): readonly string[] =>
      textOf(join(folder, "mainlog")).includes(" <= ")
        ? readdirSync(input)
            .filter((name) => name.endsWith("-D"))
            .map((name) => textOf(join(input, name)))
        : [],
  };
}

function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
