/** Uses the web UI's pages for triggers, agents and coordinators in a real browser. */
import assert from "node:assert/strict";
import type { Browser, Locator } from "playwright-core";

import { atEnd } from "../support/at-end.js";
import { cardOf, openPage, startBrowser } from "../support/browser.js";
import type { BrowserPage } from "../support/browser.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import type { CliResult } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startRedis } from "../support/redis-server.js";
import { startTestAgent } from "../support/test-agent.js";
import { startTestTier } from "../support/test-tier.js";
import { startWebServer } from "../support/web-server.js";
import type { WebServer } from "../support/web-server.js";

const HTML = "<img src=x>";

longTest("an admin runs a trigger, drains and removes an agent, and transfers leadership", async (t) => {
  const server = await startWebServer();
  atEnd(t, () => server.stop());
  const primary = await startRedis();
  atEnd(t, () => primary.stop());
  const replica = await startRedis({ config: { replicaof: `127.0.0.1 ${primary.port}` } });
  atEnd(t, () => replica.stop());
  const tier = await startTestTier({
    yaml: `
clusters:
  cache: {type: redis, failover: manual, health_checks: [{type: info, require_role: primary, every: 200ms, timeout: 5s}]}
  web:
    type: http
    health_checks: [{type: http, url: /health, every: 200ms, timeout: 5s}]
  jobs:
    type: tcp
    triggers:
      - {name: report, on: [state], do: [{type: shell, commands: ["echo 'done ${HTML}'"]}]}
      - {name: broken, on: [state], do: [{type: shell, commands: ["echo no space left; exit 3"], retries: 0}]}
      - {name: chat, on: [state], do: [{type: webhook, url: "http://${server.addr}/health"}]}
`,
  });
  atEnd(t, () => tier.stop());
  const nodes = [
    { cluster: "web", addr: server.addr },
    ...[primary, replica].map(({ addr }) => ({ cluster: "cache", addr })),
  ];
  const stopAgent = startTestAgent(
    t,
    tier,
    `agent: {id: a1, labels: {role: web}, nodes: ${JSON.stringify(nodes)}}`,
  );
  const browser = await startBrowser(t);
  const page = await signIn(browser, await tier.duckctl("dashboard", "-o", "json"));
  await page.getByText("leader c1, tolerates no failure").waitFor();

  await useTriggers(page);

  const guest = await openPage(browser, page.url());
  await guest.getByText("Sign in to see the output and the error.").waitFor();
  await rowOf(guest, "Triggers", "chat").waitFor();
  assert.equal(await guest.getByRole("button", { name: /^(Run|Send test)$/ }).count(), 0);
  assert.deepEqual(guest.complaints, []);
  await guest.close();

  const states = [
    `${server.addr} +healthy`,
    `${primary.addr} +healthy .*primary`,
    `${replica.addr} +healthy .*replica`,
  ];
  await tier.eventually(["nodes", "list"], ({ out }) => states.every((state) => new RegExp(state).test(out)));
  await useAgents(page, server.addr, stopAgent);
  // The browser logs the refused removal.
  assert.deepEqual(
    page.complaints.filter((line) => !/of 409 .*\/remove$/.test(line)),
    [],
  );
  await page.close();

  const three = await startCoordinatorTier(t, {
    yaml: `clusters: {web: {type: http, nodes: ["${server.addr}"], health_checks: [{type: http, url: /health, timeout: 30s}]}}`,
  });
  await useCoordinators(browser, three);
  await t.test("without a quorum, every page shows the age of its data and that there is no leader", () =>
    loseQuorum(browser, three, server),
  );
});

async function useTriggers(page: BrowserPage): Promise<void> {
  const dialog = page.getByRole("dialog");
  const details = page.getByRole("region", { name: /^Run \d/ });
  await open(page, "Triggers");

  await press(rowOf(page, "Triggers", "chat"), "Send test");
  await dialog.getByText("duckctl triggers test jobs/chat").waitFor();
  await press(dialog, "Send test");
  await dialog.getByText("Succeeded").waitFor();
  await press(dialog, "Close");
  assert.equal(await page.getByRole("button", { name: "Send test" }).count(), 1);

  await press(rowOf(page, "Triggers", "report"), "Run");
  await dialog.getByText(`shell: echo 'done ${HTML}'`).waitFor();
  await press(dialog, "Run");
  await details.getByText(`done ${HTML}`).waitFor();
  await press(rowOf(page, "Triggers", "broken"), "Run");
  await press(dialog, "Run");
  await details.getByText("no space left").waitFor();
  await page.locator(".summary").getByText("3 triggers, 1 failed in the last run.").waitFor();
  await rowOf(page, "Runs", "jobs/broken").getByRole("cell", { name: "3", exact: true }).waitFor();

  await page.getByRole("combobox", { name: "Outcome" }).selectOption("Succeeded");
  await rowOf(page, "Runs", "jobs/broken").waitFor({ state: "detached" });
  await rowOf(page, "Runs", "jobs/report").getByRole("button").click();
  await page.reload();
  await details.getByText(`done ${HTML}`).waitFor();
  assert.equal(await page.locator("main img").count(), 0);
}

async function useAgents(page: BrowserPage, addr: string, stopAgent: () => Promise<void>): Promise<void> {
  const dialog = page.getByRole("dialog");
  const agent = rowOf(page, "Agents", "role=web");
  await open(page, "Agents");
  await page.getByLabel("Filter agents").fill("no-such-agent");
  await cardOf(page, "All agents").getByText("No matching agents.").waitFor();
  await page.getByLabel("Filter agents").fill("a1");

  await press(agent, "Drain");
  await dialog.getByText(`cluster "web" would have no nodes in rotation without ${addr}`).waitFor();
  assert.ok(await dialog.getByRole("button", { name: "Drain", exact: true }).isDisabled());
  await dialog.getByLabel("Reason").fill(HTML);
  await dialog.getByLabel("Duration").selectOption("for 2 hours");
  await dialog.getByLabel("Drain anyway").check();
  await dialog.getByText(`duckctl agents drain a1 --reason '${HTML}' --for 2h --force`).waitFor();
  await press(dialog, "Drain");
  const drain = page.getByRole("region", { name: "Drain of agent a1" });
  await drain.getByText(`Reason: ${HTML}`).waitFor();
  await drain.getByRole("link", { name: `web/${addr}` }).waitFor();

  await press(agent, "Undrain");
  await press(dialog, "Undrain");
  await drain.waitFor({ state: "detached" });

  await stopAgent();
  await press(agent, "Remove");
  await press(dialog, "Remove");
  await dialog.getByRole("alert").getByText("no enabled replica would remain").waitFor();
  await dialog.getByLabel("Remove it even if").check();
  await press(dialog, "Remove");
  await dialog.getByText("It cannot be replaced, so writes may stop").waitFor();
  await dialog.getByText("duckctl agents remove a1 --force").waitFor();
  await press(dialog, "Confirm removal");
  await page.getByText("No agents: the coordinators run all health checks.").waitFor();
}

async function useCoordinators(browser: Browser, tier: CoordinatorTier): Promise<void> {
  await tier.settled();
  const page = await signIn(browser, await tier.ask("c1", "dashboard", "-o", "json"));
  await open(page, "Coordinators");
  await page.getByText("quorum is 2, tolerates 1 failure").waitFor();
  // Only the leader knows how far behind each coordinator is.
  const upToDate = cardOf(page, "Members").getByRole("cell", { name: "0", exact: true });
  await upToDate.nth(2).waitFor();

  const dialog = page.getByRole("dialog");
  await cardOf(page, "Members").getByRole("button", { name: "Make leader" }).first().click();
  const to = (await dialog.getByRole("heading").innerText()).slice(-2);
  await dialog.getByText(`duckctl coordinators transfer-leader ${to}`).waitFor();
  // On a busy machine, a transfer can time out or another coordinator can win the election.
  await eventually(`${to} is the leader`, async () => {
    if (!(await dialog.isVisible())) {
      if ((await tier.leader()).id === to) return true;
      await press(rowOf(page, "Coordinators", tier.of(to).raft), "Make leader");
    }
    const response = page.waitForResponse(/\/lead$/);
    await press(dialog, "Transfer leadership");
    if ((await response).ok()) await dialog.waitFor({ state: "hidden" });
    return false;
  });

  await page.getByText("Log of coordinator c1").click();
  await page.getByRole("list", { name: "Log of c1" }).getByRole("listitem").first().waitFor();
  // A transfer can be refused during an election.
  assert.deepEqual(
    page.complaints.filter((line) => !/of 409 .*\/coordinators/.test(line)),
    [],
  );
  await page.close();
}

async function loseQuorum(browser: Browser, tier: CoordinatorTier, server: WebServer): Promise<void> {
  const address = `http://${tier.of("c1").http}`;
  const page = await openPage(browser, address);
  const summary = page.locator(".summary");
  await summary.getByText(/^The only node is healthy\./).waitFor();

  await Promise.all(["c2", "c3"].map((id) => tier.of(id).program().kill()));
  await server.stop();

  const noLeader = /^No leader since .* c2 and c3 are unreachable\./;
  await summary.getByText(noLeader).waitFor();
  await page.getByText("No leader", { exact: true }).waitFor();
  await page.goto(`${address}/web`);
  await summary.getByText(/^As of \d\d:\d\d:\d\d: The only node is healthy/).waitFor();
  await page.getByRole("alert").getByText(noLeader).waitFor();
  await page.goto(`${address}/web/${server.addr}`);
  await summary.getByText(/^As of \d\d:\d\d:\d\d: .* is healthy/).waitFor();
  await page.getByRole("alert").getByText(noLeader).waitFor();
  await page.goto(`${address}/coordinators`);
  await summary.getByText(noLeader).waitFor();
  await page.getByRole("main").getByText("is unreachable, last seen").first().waitFor();
  await page.getByText("Start the unreachable coordinators").waitFor();
  assert.deepEqual(page.complaints, []);
}

/** Opens the link that `duckctl dashboard` has printed. */
function signIn(browser: Browser, { out }: CliResult): Promise<BrowserPage> {
  return openPage(browser, (JSON.parse(out) as { address: string }).address);
}

function open(page: BrowserPage, name: string): Promise<void> {
  return page.getByRole("navigation").getByRole("link", { name }).click();
}

function rowOf(page: BrowserPage, table: string, text: string): Locator {
  return page.getByRole("table", { name: table, exact: true }).getByRole("row").filter({ hasText: text });
}

function press(within: Locator, name: string): Promise<void> {
  return within.getByRole("button", { name, exact: true }).click();
}
