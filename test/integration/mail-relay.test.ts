/** SMTP sessions with a real Exim, and with a scripted server for replies that Exim does not give. */
import assert from "node:assert/strict";
import { createServer } from "node:net";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import { parseConfigText } from "../../common/config/load.js";
import { formatAddress } from "../../common/model/address.js";
import type { ActionOutcome } from "../../common/triggers/actions/action.js";
import { runNotify } from "../../common/triggers/actions/notify.js";
import { heloName, namesInHostsFile } from "../../common/triggers/notices/helo-name.js";
import { atEnd } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { EXIM_PASSWORD, startExim } from "../support/exim.js";
import { listenForTest } from "../support/listening.js";
import { replaceSystemFile } from "../support/system-files.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";

/** Resolves to 127.0.0.1, but clusterduck treats it as the name of another host. */
const REMOTE = "127.1";
const LOGIN = { username: "duck", password: EXIM_PASSWORD };
const AT_MS = Date.UTC(2026, 0, 1, 3, 7);

longTest("a relay with a private certificate gets mail, and each TLS error names its setting", async (t) => {
  const tier = await createTlsTier();
  atEnd(t, () => tier.remove());
  const { ca, cert, key } = await tier.issue("member", "mail", { hosts: ["box"] });
  const exim = await startExim(t, { tls: { cert, key } });
  const server = `smtp://${REMOTE}:${exim.port}`;
  const implicit = `smtps://${REMOTE}:${exim.securePort}`;
  const verified = { ca_file: ca, server_name: "box" };

  for (const [settings, advice] of [
    [{ server, tls: true }, /set tls\.ca_file .* tls\.skip_verify/],
    [{ server, ...LOGIN }, /set tls\.ca_file/],
    [{ server: implicit }, /set tls\.ca_file/],
    [{ server, tls: { ca_file: ca } }, /certificate.* \(set tls\.server_name/],
    [{ server, tls: { ca_file: "/absent" } }, /Cannot read tls\.ca_file "\/absent"/],
    [{ server: `smtps://${REMOTE}:${exim.port}` }, /use smtp:\/\/ in server/],
    [{ server, tls: verified, ...LOGIN, password: "wrong-one" }, /535 .*check username and password/],
  ] as const)
    assert.match((await send(settings)).error, advice);
  assert.equal(exim.mails().length, 0);

  for (const [settings, protocol] of [
    [{ server }, "esmtps"],
    [{ server, tls: false }, "esmtp"],
    [{ server, tls: verified, ...LOGIN }, "esmtpsa"],
    [{ server, tls: { skip_verify: true }, ...LOGIN }, "esmtpsa"],
    [{ server: implicit, tls: verified, ...LOGIN }, "esmtpsa"],
    // A server on this host may also offer AUTH only after STARTTLS.
    [{ server: `smtp://127.0.0.1:${exim.port}`, ...LOGIN }, "esmtpsa"],
  ] as const) {
    assert.equal((await send(settings)).error, "");
    assert.match(exim.mails().at(-1)?.arrival ?? "", new RegExp(` P=${protocol} `));
  }
});

for (const mechanism of ["PLAIN", "LOGIN", "CRAM-MD5"] as const)
  longTest(`AUTH ${mechanism} without TLS needs allow_insecure_auth`, async (t) => {
    const exim = await startExim(t, { mechanism, options: "", acl: "deny !authenticated = *" });
    const server = `smtp://${REMOTE}:${exim.port}`;

    assert.match((await send({ server, ...LOGIN })).error, /set allow_insecure_auth: true/);
    assert.match((await send({ server, tls: true })).error, /set tls: false/);
    await assert.rejects(send({ server, ...LOGIN, tls: false }), /password would be sent unencrypted/);
    assert.equal(exim.mails().length, 0);

    assert.equal((await send({ server, ...LOGIN, allow_insecure_auth: true })).error, "");
    assert.match(exim.mails()[0]?.arrival ?? "", / P=esmtpa A=login:duck /);
  });

longTest(
  "local users, display names and non-ASCII text arrive intact, and text adds no header",
  async (t) => {
    const exim = await startExim(t);
    const to = ["root", "Doe, Jane <jane@example.com>", "jane@example.com", "Jörg <j@bücher.example>"];
    const settings = { server: `smtp://127.0.0.1:${exim.port}`, from: "Alerts: prod (eu) <duck>", to };
    const node = { addr: "größe\r\nBcc: other@example.com", to: "down", cause: "" };

    assert.equal((await send(settings, { node })).error, "");

    const [mail] = exim.mails();
    assert.deepEqual(mail?.recipients, [
      "root@mail.example.com",
      "jane@example.com",
      "j@xn--bcher-kva.example",
    ]);
    for (const header of [
      'From: "Alerts: prod (eu)" <duck@mail.example.com>',
      '"Doe, Jane" <jane@example.com>',
      "=?UTF-8?Q?J=C3=B6rg?=",
      "Subject: =?UTF-8?Q?gr=C3=B6=C3=9Fe",
      "Date: Thu, 01 Jan 2026 03:07:00 +0000",
      `Message-ID: <run_1_0.${AT_MS}@mail.example.com>`,
      "Auto-Submitted: auto-generated",
    ])
      assert.ok(mail.headers.includes(header), `${header} in ${mail.headers}`);
    assert.doesNotMatch(mail.headers, /^(\d+. )?Bcc:/m);
    await until(() => exim.log().includes("closed by QUIT"), "the session ends with QUIT");
    await assert.rejects(send({ to: "a@example.com\r\nBcc: b@example.com" }), /line break/);
  },
);

longTest("a test mail has the current time in its Date and Message-ID", async (t) => {
  const exim = await startExim(t);

  await send({ server: `smtp://127.0.0.1:${exim.port}` }, { test: "This is a test" });

  const [{ headers } = assert.fail("no mail")] = exim.mails();
  assert.doesNotMatch(headers, new RegExp(`Message-ID: .*${AT_MS}|Date: .*01 Jan 2026 03:07`));
});

longTest("a relay that refuses the EHLO name gets the one in helo", async (t) => {
  const acl = "deny !condition = ${if eq{$sender_helo_name}{duck.example.com}}\nmessage = bad HELO name";
  const server = `smtp://127.0.0.1:${(await startExim(t, { acl })).port}`;

  assert.match((await send({ server })).error, /550 bad HELO name \(set helo /);
  assert.equal((await send({ server, helo: "duck.example.com" })).error, "");
});

longTest("the default EHLO name is fully qualified, or the address of the connection", () => {
  assert.equal(heloName("c1.example.com", "192.0.2.7"), "c1.example.com");
  for (const name of [
    "c1",
    "localhost.localdomain",
    "my_host.example.com",
    "192.0.2.9",
    "c1-.example.com",
    "1.2",
  ])
    assert.equal(heloName(name, "192.0.2.7"), "[192.0.2.7]");
  assert.equal(heloName("c1", "fe80::1%eth0"), "[IPv6:fe80::1]");
});

longTest(
  "a short host name is completed, and a relay that does not know the result gets the address",
  async (t) => {
    const acl =
      "defer local_parts = strict\ncondition = ${if eq{$sender_helo_name}{c1.example.test}}\nmessage = Helo command rejected";
    const exim = await startExim(t, { acl });
    replaceSystemFile(t, "/etc/hosts", "127.0.0.1 localhost\n127.0.1.1 c1.example.test c1\n");
    const { mock } = t.mock.method(os, "hostname", () => "c1");
    syncBuiltinESMExports();
    atEnd(t, () => {
      mock.restore();
      syncBuiltinESMExports();
    });

    for (const to of ["ops@example.com", "strict@example.com"])
      assert.equal((await send({ server: `smtp://127.0.0.1:${exim.port}`, to })).error, "");

    const names = exim.mails().map(({ arrival }) => /\((.*?)\)/.exec(arrival)?.[1]);
    assert.deepEqual(names, ["c1.example.test", "[127.0.0.1]"]);
  },
);

longTest("the hosts file qualifies a short host name, but not with the alias of another service", () => {
  for (const [text, names] of [
    ["127.0.0.1 localhost\n127.0.1.1\tc1.example.test c1 # own", ["c1.example.test"]],
    ["127.0.1.1 c1 c1.example.test.", ["c1", "c1.example.test"]],
    ["127.0.0.1 localhost c1 shop.example.test", ["localhost"]],
    ["# 127.0.1.1 c1.example.test c1\n127.0.1.2 c10.example.test c10", []],
  ] as const)
    assert.deepEqual(namesInHostsFile("C1", text), names);
});

longTest("only a 5xx reply to the mail itself ends the retries", async (t) => {
  for (const [replies, isRetried] of [
    [{ EHLO: "421 busy" }, true],
    [{ AUTH: "535 wrong" }, true],
    [{ MAIL: "451 later", RCPT: "503 need MAIL", DATA: "503 need RCPT" }, true],
    [{ MAIL: "550 unknown sender", RCPT: "503 need MAIL", DATA: "503 need RCPT" }, false],
    [{ RCPT: "450 greylisted", DATA: "554 no recipients" }, true],
    [{ RCPT: "552 5.5.3 too many recipients", DATA: "554 no recipients" }, true],
    [{ RCPT: "552 5.2.2 mailbox full", DATA: "554 no recipients" }, false],
    [{ ".": "451 scanner is down" }, true],
    [{ ".": "554 spam" }, false],
  ] as const) {
    const outcome = await send({ server: await scriptedServer(t, replies), ...LOGIN });

    assert.ok(outcome.error.includes(Object.values(replies)[0] ?? "?"), outcome.error);
    assert.equal(outcome.retryAfterMs !== null, isRetried, outcome.error);
  }
});

longTest("a newer event in a waiting run is sent to every recipient again", async (t) => {
  const exim = await startExim(t, { acl: "defer local_parts = oncall" });
  const settings = { server: `smtp://127.0.0.1:${exim.port}`, to: ["ops@example.com", "oncall@example.com"] };

  const first = await send(settings);
  const second = await send(settings, {}, first);
  assert.equal(exim.mails().length, 1);

  await send(settings, { atMs: AT_MS + 1 }, second);
  assert.equal(exim.mails().length, 2);
});

longTest("optional TLS that fails falls back to plain text, and required TLS does not", async (t) => {
  for (const reply of ["454 TLS not available", "220 go ahead"]) {
    const server = await scriptedServer(t, { EHLO: "250-box\r\n250 STARTTLS", STAR: reply });

    assert.equal((await send({ server })).error, "");
    assert.equal((await send({ server, tls: { skip_verify: true } })).isSuccess, false);
  }
});

longTest("Postfix's refusals name the setting that helps", async (t) => {
  for (const [replies, error] of [
    [
      { EHLO: "421 4.7.1 relay.example.com Error: No client certificate presented" },
      /connection: 421 [^:]+: No client certificate presented \(.*set tls\.cert_file/,
    ],
    [{ MAIL: "530 5.7.0 Must issue a STARTTLS command first", DATA: "503 no" }, /\(remove tls: false\)/],
    [
      { RCPT: "554 5.7.1 <ops@example.com>: Relay access denied", DATA: "554 no" },
      /\(set username and password/,
    ],
  ] as const)
    assert.match((await send({ server: await scriptedServer(t, replies), tls: false })).error, error);
});

longTest("a password that the server echoes is not recorded", async (t) => {
  const encoded = Buffer.from(`\0duck\0${EXIM_PASSWORD}`).toString("base64");
  const server = await scriptedServer(t, { AUTH: `500 unknown command AUTH PLAIN ${encoded}` });

  assert.match((await send({ server, ...LOGIN })).error, /AUTH PLAIN \(secret\)$/);
});

longTest("only the receiver's timeout limits the wait for a greeting", async (t) => {
  const { address, sockets } = await listenForTest(t, createServer());
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const sent = send({ server: `smtp://${formatAddress(address)}`, timeout: "5m" });
  const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  while (sockets.size === 0) await turn();
  for (let elapsedS = 0; elapsedS < 200; elapsedS++) {
    await turn();
    t.mock.timers.tick(1_000);
  }
  t.mock.timers.reset();

  for (const socket of sockets) socket.end("421 still here\r\n");

  assert.match((await sent).error, /421 still here/);
});

/** Sends through a receiver with these settings, as the attempt after `previous`. */
async function send(settings: object, event: object = {}, previous?: ActionOutcome): Promise<ActionOutcome> {
  const mail = { via: "mail", from: "duck@example.com", to: "ops@example.com", ...settings };
  const { replicated } = parseConfigText(JSON.stringify({ notifications: { mail } }), "/duck.yaml", {});
  const base = { run: "1.0", type: "state", cluster: "web", atMs: AT_MS, activeAddrs: [], allAddrs: [] };
  return runNotify(replicated.notifications?.["mail"] ?? assert.fail("no receiver"), {
    key: "run_1_0",
    input: JSON.stringify({ ...base, node: null, ...event }),
    recipients: previous?.recipients,
    env: {},
    clock: systemClock,
    signal: new AbortController().signal,
  });
}

/** Replies by the first four letters of a command; "." is the end of the mail. It closes on a TLS handshake. */
async function scriptedServer(t: TestContext, script: Readonly<Record<string, string>>): Promise<string> {
  const replies: typeof script = {
    EHLO: "250-box\r\n250-PIPELINING\r\n250 AUTH PLAIN",
    DATA: "354 go",
    ...script,
  };
  const server = createServer((socket) => {
    let isInData = false;
    socket.write("220 box\r\n");
    const lines = createInterface({ input: socket, crlfDelay: Infinity }).on("error", () => undefined);
    lines.on("line", (line) => {
      if (isInData && line !== ".") return;
      const reply = replies[line.slice(0, 4)] ?? "250 ok";
      isInData = reply.startsWith("354");
      if (reply.startsWith("220")) socket.end(`${reply}\r\n`);
      else socket.write(`${reply}\r\n`);
    });
  });
  return `smtp://${formatAddress((await listenForTest(t, server)).address)}`;
}
