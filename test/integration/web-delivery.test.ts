/** Tests the Load balancers and Configuration pages in a real browser, against a real coordinator. */
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { atEnd } from "../support/at-end.js";
import { cardOf, openPage, startBrowser } from "../support/browser.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

const HTML = "<img src=x onerror=alert(1)>";

/** Every secret contains "hunter". The proxy's reload fails while the file `broken` exists. */
function configText(addr: string, version: number, moreClusters = ""): string {
  return `
clusters:
  web:
    type: http
    nodes: ["${addr}"]
    health_checks:
      - type: http
        url: /health?token=hunter-query${version}
        every: 200ms
        timeout: 30s
        headers: {X-Own: hunter-header${version}}
        basic_auth: {username: duck, password: hunter-password${version}}
    triggers:
      - name: chat
        on: [incident]
        do: {type: notify, via: slack, url: "http://${addr}/hunter-url${version}"}
${moreClusters}
balancers:
  edge:
    type: template
    clusters: [web]
    path: FOLDER/edge.cfg
    reload: {command: "test ! -e FOLDER/broken"}
    reload_every: 0s
    template: |
      # ${HTML}
      timeout ${version}
      stats auth admin:hunter-stats${version}
      http-request set-header Authorization "Bearer \${UPSTREAM_TOKEN}"
`;
}

longTest("users compare, roll back and revert configurations, and no role sees a secret", async (t) => {
  const server = await startWebServer();
  atEnd(t, () => server.stop());
  const env = { PATH: process.env["PATH"], UPSTREAM_TOKEN: "hunter-variable" };
  const tier = await startTestTier({ yaml: configText(server.addr, 1), env });
  atEnd(t, () => tier.stop());
  const apply = async (version: number, moreClusters = ""): Promise<void> => {
    const file = join(tier.folder, "next.yaml");
    writeFileSync(file, configText(server.addr, version, moreClusters).replaceAll("FOLDER", tier.folder));
    await succeed(tier, "config", "apply", file, "--yes", "--reason", HTML);
  };
  const first = (await succeed(tier, "config", "show", "-o", "name")).trim();
  const browser = await startBrowser(t);
  const address = `http://${tier.coordinator.httpAddress ?? ""}`;
  const page = await openPage(browser, `${address}/proxies`);
  const dialog = page.getByRole("dialog");
  const open = (name: string) => page.getByRole("navigation").getByRole("link", { name }).click();
  const button = (name: string) => page.getByRole("main").getByRole("button", { name, exact: true });
  const confirm = (name: string) => dialog.getByRole("button", { name, exact: true }).click();
  const file = page.getByRole("group", { name: "Rendered file of edge" });
  const fileDiff = page.getByRole("group", { name: "Changes to the rendered file" });
  const settingsDiff = page.getByRole("group", { name: "Changed settings" });
  const assertNoSecret = async () => assert.doesNotMatch(await page.content(), /hunter/);
  const signIn = async (role: string): Promise<void> => {
    const token = (await succeed(tier, "access", "create", `the-${role}`, "--role", role)).trim();
    await button("Sign in").click();
    await dialog.getByLabel("Access token").fill(token);
    await confirm("Sign in");
    await page.getByText(`the-${role} (${role})`).waitFor();
  };

  // A guest sees the proxies, but no file.
  await page.getByText("Proxies in sync: 1 of 1.").waitFor();
  await cardOf(page, "Rendered file")
    .getByText("To see the rendered file and its changes, you need the viewer role")
    .waitFor();
  await open("Configuration");
  await signIn("viewer");
  await cardOf(page, "Changes").getByText("The history has no earlier revision.").waitFor();
  await open("Load balancers");
  await file.getByText(`# ${HTML}`).waitFor();
  await page.getByText("has not changed since this coordinator started").waitFor();

  // A proxy that cannot apply a change keeps running the older file.
  writeFileSync(join(tier.folder, "broken"), "");
  await apply(2, "  spare: {type: tcp}");
  await page.getByRole("heading", { name: "Running on local, compared with wanted" }).waitFor();
  await fileDiff.getByText("+timeout 2").waitFor();
  for (const line of ["-timeout 1", "-stats auth (secret)", "+stats auth (secret)"])
    await fileDiff.getByText(line).waitFor();
  await assertNoSecret();
  assert.equal(await page.getByRole("button", { name: /^(Reload|Roll back|Undo rollback)$/ }).count(), 0);
  rmSync(join(tier.folder, "broken"));

  await open("Configuration");
  await cardOf(page, "History").getByRole("cell", { name: HTML }).waitFor();
  await settingsDiff.getByText(/basic_auth\.password/).waitFor();
  await settingsDiff.getByText("(changed, not shown)").first().waitFor();
  await cardOf(page, /^Text of revision/)
    .getByText(/password: masked-secret-/)
    .waitFor();
  await assertNoSecret();
  assert.equal(await page.getByRole("button", { name: /^Revert/ }).count(), 0);

  // Leave first, so that the open page sends no request without its session.
  await page.goto("about:blank");
  await page.context().clearCookies();
  await page.goto(`${address}/configuration`);
  await signIn("admin");
  await page.getByRole("link", { name: `Revision ${first}`, exact: true }).click();
  await page.getByRole("group", { name: `YAML of revision ${first}` }).waitFor();
  await page.getByLabel("Revision to compare with").selectOption({ index: 1 });
  await page.reload();
  await settingsDiff.getByText("clusters.spare").waitFor();
  await cardOf(page, `Text of revision ${first}`)
    .getByText(/url: masked-secret-/)
    .first()
    .waitFor();
  await assertNoSecret();

  // A revert is refused if the configuration changes while the dialog is open.
  await button(`Revert to revision ${first}`).click();
  await dialog.getByText(/This removes .*spare/).waitFor();
  await assertNoSecret();
  await apply(3, "  spare: {type: tcp}");
  await confirm("Revert");
  await dialog.getByText(/but the current revision is/).waitFor();
  await confirm("Cancel");

  await open("Load balancers");
  await file.getByText("timeout 3").waitFor();
  await button("Roll back").click();
  await dialog.getByText("duckctl balancers rollback edge").waitFor();
  await confirm("Roll back");
  await page.getByRole("cell", { name: /^Revision \d+ is rolled back$/ }).waitFor();
  await file.getByText(/^timeout [12]$/).waitFor();
  await button("Undo rollback").click();
  await confirm("Undo rollback");
  await page.getByRole("heading", { name: "Last change" }).waitFor();
  await fileDiff.getByText("+timeout 3").waitFor();
  await assertNoSecret();
  await button("Reload").click();
  await confirm("Reload");
  await dialog.waitFor({ state: "hidden" });
  await until(
    async () => (await succeed(tier, "audit", "list")).includes("reloadBalancer edge"),
    "the reload is audited",
  );

  await open("Configuration");
  await button(`Revert to revision ${first}`).click();
  await dialog.getByText("Load balancer edge: rewrites its files and runs its reload command.").waitFor();
  await dialog.getByLabel("Reason").fill("too slow");
  await dialog.getByText(/^duckctl config revert \d+ --if-revision \d+ --reason 'too slow'$/).waitFor();
  await confirm("Revert");
  await cardOf(page, "History")
    .getByRole("cell", { name: `revert to revision ${first}: too slow` })
    .waitFor();
  assert.equal((await succeed(tier, "clusters", "list", "-o", "name")).trim(), "web");
  // The browser logs the response to the refused revert.
  assert.deepEqual(
    page.complaints.filter((line) => !/status of 409 .*\/revert$/.test(line)),
    [],
  );

  // A tab follows when another one signs out or in.
  await button(`Revert to revision ${first}`).click();
  await dialog.waitFor();
  const second = await page.context().newPage();
  await second.goto(address);
  await second.getByRole("button", { name: "Sign out" }).click();
  for (const tab of [page, second]) await tab.getByText("Read-only").waitFor();
  assert.equal(await dialog.count(), 0);
  const link = JSON.parse(await succeed(tier, "dashboard", "-o", "json")) as { address: string };
  await second.evaluate(`location.hash = ${JSON.stringify(new URL(link.address).hash)}`);
  await page.getByRole("button", { name: "Sign out" }).waitFor();
});
