/** Mail from a coordinator to a real Exim. mail-relay.test.ts covers the SMTP session itself. */
import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { EXIM_PASSWORD, startExim } from "../support/exim.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";

type Run = { readonly outcome: string; readonly outputTail: string; readonly error: string };

longTest(
  "a mail is sent after a login over STARTTLS or implicit TLS, with NODE_EXTRA_CA_CERTS",
  async (t) => {
    const tls = await createTlsTier();
    atEnd(t, () => tls.remove());
    const { ca, cert, key } = await tls.issue("member", "mail");
    const exim = await startExim(t, { tls: { cert, key }, acl: "deny !authenticated = *" });
    const mail = `type: notify, via: mail, from: duck@example.com, to: ops@example.com, tls: true, username: duck, password: ${EXIM_PASSWORD}`;
    const triggerTo = (url: string): string => `{on: nodes, do: {${mail}, server: "${url}"}}`;
    const tier = await startCoordinatorTier(t, {
      size: 1,
      env: () => ({ ...process.env, NODE_EXTRA_CA_CERTS: ca }),
      yaml: `clusters:
  starttls: {type: tcp, triggers: [${triggerTo(`smtp://127.0.0.1:${exim.port}`)}]}
  implicit: {type: tcp, triggers: [${triggerTo(`smtps://127.0.0.1:${exim.securePort}`)}]}
`,
    });
    await tier.settled();

    for (const cluster of ["starttls", "implicit"])
      await succeed(tier, "nodes", "add", cluster, "127.0.0.1:1");
    await until(
      () => exim.mails().length === 2,
      () => `two mails: ${exim.log()}`,
    );
    const runs = await until(async () => {
      const all = JSON.parse(await succeed(tier, "triggers", "runs", "-o", "json")) as Run[];
      return all.length === 2 && all.every(({ outcome }) => outcome === "succeeded") && all;
    }, "both are recorded");

    for (const cluster of ["starttls", "implicit"])
      assert.ok(exim.mails().some(({ body }) => body.includes(`${cluster} now has 1 node.`)));
    // `esmtpsa`: over TLS, and logged in.
    for (const { arrival } of exim.mails()) assert.match(arrival, / P=esmtpsa X=TLS.* A=login:duck /);
    for (const { outputTail } of runs) assert.match(outputTail, /^250 OK id=/);
  },
);

test("each recipient gets a mail once, a deferred recipient delays no other, and the status names a refused one", async (t) => {
  const folder = await temporaryFolder(t);
  const [greylistOver, commandRan] = [join(folder, "greylist-over"), join(folder, "command-ran")];
  const exim = await startExim(t, {
    acl: `deny local_parts = gone\nmessage = no such user\ndefer local_parts = oncall\n!condition = \${if exists{${greylistOver}}}`,
  });
  const mailTo = (to: string): string =>
    `{type: notify, via: mail, server: "smtp://127.0.0.1:${exim.port}", from: duck@example.com, to: [${to}]}`;
  const tier = await startCoordinatorTier(t, {
    size: 1,
    yaml: `clusters:
  web:
    type: tcp
    triggers:
      - {name: people, on: nodes, do: ${mailTo("ops@example.com, oncall@example.com, gone@example.com")}}
  db:
    type: tcp
    triggers:
      - on: nodes
        do: [${mailTo("dba@example.com, gone@example.com")}, {type: shell, commands: "touch ${commandRan}"}]
`,
  });
  await tier.settled();
  const mailsTo = (user: string): number =>
    exim.mails().filter(({ recipients }) => recipients.includes(`${user}@example.com`)).length;

  for (const addr of ["127.0.0.1:1", "127.0.0.1:2"]) await succeed(tier, "nodes", "add", "web", addr);
  await until(() => mailsTo("ops") === 2, "the second mail does not wait for the deferred recipient");
  writeFileSync(greylistOver, "");
  await succeed(tier, "nodes", "add", "db", "127.0.0.1:1");
  await until(() => existsSync(commandRan), "the action after a partly refused mail runs");
  const runs = await until(async () => {
    const all = JSON.parse(await succeed(tier, "triggers", "runs", "web", "-o", "json")) as Run[];
    return all.length === 2 && all.every(({ outcome }) => outcome === "failed") && all;
  }, "both runs have ended");

  assert.deepEqual([mailsTo("ops"), mailsTo("oncall"), mailsTo("dba")], [2, 2, 1]);
  assert.equal(exim.log().match(/rejected RCPT <gone@/g)?.length, 3);
  const refusal = /to gone@example\.com: 550 no such user\. The server accepted it for 2 of 3 recipients/;
  for (const { error } of runs) assert.match(error, refusal);
  assert.match(await succeed(tier, "status", "-o", "json"), refusal);
});
