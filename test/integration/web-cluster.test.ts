/** The cluster page and the node actions in Chromium, against the demo of `npm start`. */
import assert from "node:assert/strict";
import type { Browser, Locator, Page } from "playwright-core";

import { cardOf, openPage, startBrowser, withFixedData } from "../support/browser.js";
import { DEMO_PORTS, makeClone, startDemo } from "../support/demo.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePortRange } from "../support/free-port.js";
import { until } from "../support/until.js";

const REDIS = "my_redis_cluster";
const HTML = "<img src=x onerror=alert(1)>";

longTest(
  "an operator follows a Redis failover in the web UI and acts on it, and a viewer cannot",
  async (t) => {
    const { said } = await startDemo(t, await makeClone(t, await freePortRange(DEMO_PORTS)));
    const find = (pattern: RegExp): string => pattern.exec(said)?.[1] ?? assert.fail(said);
    const [address, server] = [find(/Web UI +(\S+)\//), find(/DUCK_SERVER=(\S+)/)];
    const demo = { duckctl: (...args: readonly string[]) => runDuckctl(["-s", server, ...args]) };
    const browser = await startBrowser(t);
    const open = async (name: string, role: string, path: string) => {
      const token = await succeed(demo, "access", "create", name, "--role", role);
      return signIn(browser, `${address}${path}`, token.trim());
    };
    const [page, overview] = [
      await open("alice", "operator", `/${REDIS}`),
      await open("bob", "operator", "/"),
    ];
    const killed = find(/primary (127\.0\.0\.1:\d+)/);
    await box(page, killed).getByText("primary", { exact: true }).waitFor();
    await cardOf(page, "Failover readiness").getByText("The best replica to promote is").waitFor();

    // Both pages follow the failover without a reload.
    process.kill(Number(find(/kill -9 (\d+) +# a replica is promoted/)), "SIGKILL");
    await overview.getByRole("heading", { name: `${REDIS}: failed over from ${killed} to` }).waitFor();
    await box(page, killed).getByText("former primary").waitFor();
    const promoted = await primaryLink(page).innerText();
    assert.notEqual(promoted, killed);
    await showChange(page, "Failover", killed, promoted);
    const step = cardOf(page, "Failover history")
      .getByRole("list", { name: "Steps", exact: true })
      .getByText(`${promoted} is the primary`);
    await step.waitFor();
    await withFixedData(page, async () => {
      await step.hover();
      const tooltip = page.getByRole("tooltip");
      await tooltip.getByText("Ended at").waitFor();
      const [target, tip] = [await step.boundingBox(), await tooltip.boundingBox()];
      const apart = (start, size) =>
        Math.abs(tip[start] + tip[size] / 2 - target[start] - target[size] / 2) - tip[size] / 2;
      assert.ok(apart("x", "width") < 40 && apart("y", "height") < 40, "the tooltip is beside the pointer");
    });
    const replica = await page.locator(".topology .linked a").innerText();
    // The demo's HAProxy routes only to the primary.
    await row(page, replica).getByRole("cell", { name: "none", exact: true }).waitFor();
    await button(overview, "Acknowledge").first().waitFor();
    await button(row(page, replica), "Promote").waitFor();

    // The viewer sees the same incident and replica, but no buttons, and the API refuses.
    const viewer = await open("carol", "viewer", "/");
    const incident = viewer.getByRole("region", { name: /^Incident / }).first();
    const id = (await incident.getAttribute("aria-label"))?.replace("Incident ", "");
    assert.equal(await button(viewer, "Acknowledge").count(), 0);
    await viewer.getByRole("table").getByRole("link", { name: REDIS }).click();
    await row(viewer, replica).waitFor();
    assert.equal(await viewer.getByRole("button", { name: /^(Promote|Drain|Add node)$/ }).count(), 0);
    for (const path of [`incidents/${id}/ack`, `nodes/${REDIS}/${replica}/promote`]) {
      const request = JSON.stringify({
        method: "POST",
        headers: { "content-type": "application/json" },
        body: "{}",
      });
      assert.equal(
        await viewer.evaluate(`fetch("/api/v1/${path}", ${request}).then(({ status }) => status)`),
        403,
      );
    }
    assert.deepEqual(
      viewer.complaints.filter((line) => !/ 403 .*\/(ack|promote)$/.test(line)),
      [],
    );
    await viewer.close();

    await button(overview, "Acknowledge").first().click();
    await button(overview.getByRole("dialog"), "Acknowledge").click();
    await overview.getByText("Acknowledged by").first().waitFor();
    assert.deepEqual(overview.complaints, []);
    await overview.close();

    await promote(page, replica, promoted);
    await showChange(page, "Switchover", promoted, replica);
    await page.locator(".topology .linked").getByRole("link", { name: promoted }).waitFor();

    await page.getByLabel("State", { exact: true }).selectOption("down");
    await row(page, replica).waitFor({ state: "detached" });
    await row(page, killed).getByRole("link", { name: "Why?" }).waitFor();

    await page.goto(`${address}/web`);
    await changePeriod(page);
    await drainAndEnable(page);
    // On a busy machine, the coordinator may refuse an attempt to promote.
    assert.deepEqual(
      page.complaints.filter((line) => !/ 409 .*\/promote$/.test(line)),
      [],
    );
  },
);

/** Selects a change of the primary. On a busy machine, the history also has aborted attempts and resumed writes. */
async function showChange(page: Page, kind: string, from: string, to: string): Promise<void> {
  const selector = page.getByLabel("Failover to show");
  const newest = selector.locator("option", { hasText: `${kind},` }).first();
  await until(async () => {
    await selector.selectOption(await newest.getAttribute("value"));
    return page.getByRole("heading", { name: `${kind}: ${from} → ${to}` }).isVisible();
  }, `the ${kind} to ${to}`);
}

/** Tries again if the coordinator refuses, which it does while the replica is not in sync. */
async function promote(page: Page, replica: string, oldPrimary: string): Promise<void> {
  const dialog = page.getByRole("dialog");
  const refusal = dialog.getByRole("alert");
  const isRefusedBefore = async (success: Locator): Promise<boolean> => {
    await success.or(refusal).first().waitFor();
    if (await success.isVisible()) return false;
    await button(dialog, "Cancel").click();
    return true;
  };
  await until(async () => {
    await button(row(page, replica), "Promote").click();
    if (await isRefusedBefore(dialog.getByText(`${replica} replaces ${oldPrimary} as the primary`)))
      return false;
    await button(dialog, `duckctl nodes promote ${REDIS} ${replica}`).waitFor();
    await button(dialog, "Promote").click();
    return !(await isRefusedBefore(primaryLink(page).filter({ hasText: replica })));
  }, `the promotion of ${replica}`);
  await dialog.waitFor({ state: "hidden" });
}

/** The bars of the previous period must not appear under the title of the new one. */
async function changePeriod(page: Page): Promise<void> {
  const card = page.getByRole("region", { name: "Availability" });
  await card.getByText(/^Last \d+ min$/).waitFor();
  await card.getByText(/^one bar is \d+ s$/).waitFor();
  let release = (): void => undefined;
  const held = new Promise<void>((resolve) => (release = resolve));
  await page.route(/\/uptime\?.*since=7d/, (route) => held.then(() => route.continue()));
  await button(page, "7d").click();
  await card.getByText("Last 7 days").waitFor();
  assert.equal(await card.getByText("one bar is").count(), 0);
  release();
  await card.getByText("one bar is 3 h").waitFor();
}

/** Drains both nodes of the cluster "web". The second needs the cluster name, because no node would remain. */
async function drainAndEnable(page: Page): Promise<void> {
  const dialog = page.getByRole("dialog");
  const nodes = page.getByRole("table", { name: "Nodes" });
  await page.locator(".summary").getByText("All 2 nodes are healthy.").waitFor();
  await button(nodes, "Drain").first().click();
  await dialog.getByText("This leaves 1 of 2 nodes of web in rotation.").waitFor();
  await dialog.getByLabel("Reason").fill(HTML);
  await dialog.getByText(`--reason '${HTML}'`).waitFor();
  await button(dialog, "Drain").click();
  await nodes.getByText(HTML).waitFor();
  assert.equal(await page.locator("main img").count(), 0);

  await button(nodes, "Drain").click();
  await dialog.getByLabel("Type the cluster name").fill("wrong");
  await button(dialog, "Drain").click();
  assert.equal(await dialog.locator("input:invalid").count(), 1);
  await dialog.getByLabel("Type the cluster name").fill("web");
  await button(dialog, "Drain").click();
  await page.locator(".summary").getByText("All nodes are set aside.").waitFor();

  await page.getByLabel("Filter nodes").fill("onerror");
  await nodes.getByRole("row").nth(2).waitFor({ state: "detached" });
  await button(nodes, "Enable").click();
  await button(dialog, "Enable").click();
  await cardOf(page, "Nodes").getByText("No matching nodes.").waitFor();
}

async function signIn(browser: Browser, address: string, token: string) {
  const page = await openPage(browser, address);
  await button(page.locator(".session"), "Sign in").click();
  await page.getByLabel("Access token").fill(token);
  await page.keyboard.press("Enter");
  await button(page, "Sign out").waitFor();
  return page;
}

function button(scope: Page | Locator, name: string): Locator {
  return scope.getByRole("button", { name, exact: true });
}

function row(page: Page, addr: string): Locator {
  return cardOf(page, "Nodes")
    .getByRole("row")
    .filter({ has: page.getByRole("link", { name: addr, exact: true }) });
}

/** A node of the replication diagram. */
function box(page: Page, addr: string): Locator {
  return page
    .locator(".topology .server")
    .filter({ has: page.getByRole("link", { name: addr, exact: true }) });
}

function primaryLink(page: Page): Locator {
  return page.locator(".topology .root a");
}
