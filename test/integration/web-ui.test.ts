/** Tests the web UI in a real browser, against a real coordinator, servers and HAProxy. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import type { TestContext } from "node:test";
import type { Browser, Page } from "playwright-core";

import { atEnd } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import {
  axeViolations,
  cardOf,
  openPage,
  startBrowser,
  untilRendered,
  webUiPages,
  withFixedData,
} from "../support/browser.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { TierProcess } from "../support/coordinator-tier.js";
import { needProgram } from "../support/needs.js";
import { createTlsTier } from "../support/tls.js";
import { succeed } from "../support/duckctl.js";
import { startTestTier } from "../support/test-tier.js";
import type { TestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

const HEALTHY = /^All 2 nodes are healthy\./;

let browser: Promise<Browser> | undefined;
let closeBrowser = (): unknown => undefined;
after(() => closeBrowser());

test("the web UI shows a dead server with its votes, and a stopped coordinator", async (t) => {
  const { tier, server, address } = await startSmallTier(t);
  const page = await open(t, address);
  const summary = page.locator(".summary");
  await summary.getByText(HEALTHY).waitFor();

  await server.stop();
  await summary.getByText("1 of 2").waitFor();
  await page.locator("ul.problems").getByRole("link", { name: server.addr }).click();
  await summary.getByText(`${server.addr} is down`).waitFor();
  await page.getByRole("article").getByText("Coordinator votes: 1 of 1").waitFor();

  await tier.coordinator.stop();
  await page
    .getByRole("alert")
    .getByText(/^Not live since/)
    .waitFor();
  assert.deepEqual(page.complaints, []);
});

longTest("the web UI with a dead server behind HAProxy", async (t) => {
  const { tier, server, address, signalHaproxy } = await startTierWithHaproxy(t);
  const page = await open(t, `${address}/web/${server.addr}`);
  await page.locator(".summary").getByText(`${server.addr} is healthy`).waitFor();

  await t.test("a paused proxy is out of sync until it applies the change", async () => {
    const [status, verdict] = [cardOf(page, "Status"), page.getByRole("article")];
    signalHaproxy("SIGSTOP");
    await server.stop();
    await status.getByText("the proxy of edge may still send requests to it").waitFor();
    await verdict.getByText("edge on local has not responded").waitFor();
    const explained = await tier.duckctl("explain", "web", server.addr);
    assert.match(explained.out, /Out of rotation, but the proxy of edge may still send requests to it/);
    await page.getByRole("link", { name: "Load balancers", exact: true }).click();
    await cardOf(page, "Proxies of edge")
      .getByRole("table")
      .getByText(/^(Out of sync|Failed)\b/)
      .waitFor();

    await page.goBack();
    await verdict.getByText("edge on local failed to apply the change").waitFor();
    signalHaproxy("SIGCONT");
    await verdict.getByText("edge on local applied the change").waitFor();
    await status.getByText(/^Out of rotation(:|$)/).waitFor();
  });

  await t.test("every page is accessible and fits, in both colour schemes and at three widths", async () => {
    await succeed(tier, "nodes", "add", "web", "ip-10-20-30-40.eu-west-1.compute.internal:8443");
    await tier.eventually(["incidents", "list", "-o", "json"], ({ out }) => out.includes(server.addr));
    const hosts = new Set<string>();
    page.on("request", (request) => hosts.add(new URL(request.url()).origin));
    await page.goto(await signInLink(tier));
    await page.getByRole("button", { name: "Sign out" }).waitFor();

    for (const [path, loaded] of Object.entries(webUiPages({ cluster: "web", addr: server.addr }))) {
      // A page load would compile the web UI and axe again.
      await page.evaluate(`history.pushState(null, "", "${path}"); dispatchEvent(new Event("popstate"))`);
      await untilRendered(page);
      await page.locator(loaded).first().waitFor();
      await withFixedData(page, () => assertAccessibleLayout(page));
    }
    assert.deepEqual([...hosts], [address]);
  });

  assert.deepEqual(page.complaints, []);
});

longTest(
  "a signed-in operator can act on a node from its page, and read the coordinator's log",
  async (t) => {
    const { tier, server, address } = await startSmallTier(t);
    const { addr } = server;
    const page = await open(t, await signInLink(tier));
    await page.locator(".summary").getByText(HEALTHY).waitFor();
    await page.goto(`${address}/web/${addr}`);
    const summary = page.locator(".summary");
    const press = (name: string) => page.getByRole("button", { name, exact: true }).click();
    const dialog = page.getByRole("dialog");

    await press("Check now");
    await press("Run checks");
    await dialog.getByRole("listitem").getByText("passed", { exact: true }).waitFor();
    await page.keyboard.press("Escape");

    await press("Drain");
    await dialog.getByLabel("Reason").fill("new disk");
    await dialog.getByLabel("Duration").selectOption("for 30 minutes");
    await dialog.getByRole("button", { name: "Drain", exact: true }).click();
    await summary.getByText(`${addr} is being drained, until`).waitFor();
    await cardOf(page, "Status").getByText("Draining, no new connections: new disk").waitFor();
    await press("Enable");
    await dialog.getByRole("button", { name: "Enable", exact: true }).click();
    await summary.getByText(`${addr} is healthy`).waitFor();
    assert.deepEqual(page.complaints, []);

    await press("Remove");
    await dialog.getByRole("button", { name: "Remove", exact: true }).click();
    await page.getByRole("heading", { level: 1, name: "web", exact: true }).waitFor();

    await page.getByRole("link", { name: "Coordinators", exact: true }).click();
    await page.getByText("Log of coordinator").click();
    await cardOf(page, "Log")
      .getByRole("listitem")
      .filter({ hasText: "coordinator started" })
      .getByText("cluster id")
      .waitFor();

    await page.getByText("Log of coordinator").click();

    // Ending the session outside the page signs the page out too.
    await page.evaluate('fetch("/api/v1/session", { method: "DELETE" })');
    await page.getByText("Log of coordinator").waitFor({ state: "detached" });
    // Any card may refresh before the page learns of the removal or sign-out, and the browser logs that error.
    const isExpectedError = (line: string): boolean =>
      /of 40[13] /.test(line) || (line.includes("of 404 ") && decodeURIComponent(line).includes(addr));
    assert.deepEqual(
      page.complaints.filter((line) => !isExpectedError(line)),
      [],
    );
  },
);

longTest(
  "over TLS a user signs in with a token, and the page links to another coordinator when its own is down",
  async (t) => {
    const tls = await createTlsTier();
    t.after(() => tls.remove());
    const tier = await startCoordinatorTier(t, {
      yaml: "clusters: {web: {type: tcp}}",
      tls,
      hasOpenPages: true,
    });
    await tier.settled();
    // Each coordinator learns the others' HTTP addresses through the log.
    await eventually("all pages are known", async () => {
      const { out } = await tier.duckctl("coordinators", "list", "-o", "json");
      const rows = JSON.parse(out || "[]") as { httpAddress: string }[];
      return rows.length > 0 && rows.every(({ httpAddress }) => httpAddress !== "");
    });
    const token = (await succeed(tier, "access", "create", "phone", "--role", "viewer")).trim();
    // This read makes c1 apply all committed entries, including the token.
    await tier.ask("c1", "access", "list");
    const page = await open(t, `https://${tier.of("c1").http}`, { width: 360 });

    await page.getByLabel("Access token").fill(token);
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByRole("link", { name: "Coordinators", exact: true }).click();
    await page.locator(".summary").getByText("3 of 3 coordinators are available").waitFor();
    await page.getByRole("table", { name: "Coordinators" }).getByRole("link", { name: "c2" }).click();
    await page.getByText("Live", { exact: true }).waitFor();
    assert.equal(new URL(page.url()).port, portOf(tier.of("c2")));

    await tier.of("c2").program().kill();
    await page.getByRole("alert").getByRole("link", { name: "c3" }).click();
    await page.getByText("Live", { exact: true }).waitFor();
    assert.equal(new URL(page.url()).port, portOf(tier.of("c3")));
  },
);

function portOf({ http }: TierProcess): string {
  return new URL(`http://${http}`).port;
}

/** Opens a page with its own cookies in the browser that these tests share. */
async function open(t: TestContext, address: string, display: { readonly width?: number } = {}) {
  browser ??= startBrowser({ after: (close) => void (closeBrowser = close as () => unknown) });
  const page = await openPage(await browser, address, display);
  atEnd(t, () => page.context().close());
  return page;
}

async function signInLink(tier: TestTier): Promise<string> {
  return (JSON.parse(await succeed(tier, "dashboard", "-o", "json")) as { address: string }).address;
}

async function assertAccessibleLayout(page: Page): Promise<void> {
  for (const [width, colorScheme, rules] of [
    [1_280, "light", undefined],
    // The other two widths cover the markup and the colours.
    [700, "light", ["scrollable-region-focusable"]],
    [360, "dark", undefined],
  ] as const) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    await untilRendered(page);
    const place = `${page.url()} at ${width} px`;
    await until(
      () => page.evaluate<boolean>("document.documentElement.scrollWidth === innerWidth"),
      `${place} does not scroll sideways`,
    );
    assert.deepEqual(await axeViolations(page, rules), [], place);
    // Text for screen readers only (.visually-hidden) is meant to take no space.
    const squeezed = `[...document.querySelectorAll("main :is(span, p, td > div):not(.visually-hidden)")]
      .filter((each) => each.checkVisibility() && each.textContent.trim() !== "")
      .filter(({ offsetWidth, textContent }) => offsetWidth === 0 || (textContent.length > 60 && offsetWidth < 120))
      .map((each) => each.textContent)`;
    assert.deepEqual(await page.evaluate(squeezed), [], `${place} has no room for these`);
  }
}

/** One coordinator and two web servers, of which `server` is the first. */
async function startSmallTier(t: TestContext, balancer = "") {
  needProgram("haproxy");
  const servers = await Promise.all([startWebServer(), startWebServer()]);
  atEnd(t, () => Promise.all(servers.map((server) => server.stop())));
  const tier = await startTestTier({
    yaml: `
clusters:
  web:
    type: http
    nodes: ${JSON.stringify(servers.map(({ addr }) => addr))}
    health_checks: [{type: http, url: /health, every: 200ms, timeout: 5s}]
    balancers: [${balancer}]
`,
  });
  atEnd(t, () => tier.stop());
  return { tier, server: servers[0], address: `http://${tier.coordinator.httpAddress ?? ""}` };
}

async function startTierWithHaproxy(t: TestContext) {
  const { tier, server, address } = await startSmallTier(
    t,
    `{type: haproxy, name: edge, mode: file, bind: "127.0.0.1:${await freePort()}", path: FOLDER/haproxy.cfg, reload: {master: FOLDER/m.sock}}`,
  );
  await tier.eventually(["balancers", "list"], ({ out }) => / failed /.test(out));
  const masterSocket = join(tier.folder, "m.sock");
  const haproxy = await startHaproxy({ files: [join(tier.folder, "haproxy.cfg")], masterSocket });
  atEnd(t, () => haproxy.stop());
  await tier.eventually(["wait", "balancers", "--timeout", "1m"], ({ code }) => code === 0);
  const signalHaproxy = (signal: NodeJS.Signals): void => {
    process.kill(haproxy.pid, signal);
    const workers = readFileSync(`/proc/${haproxy.pid}/task/${haproxy.pid}/children`, "utf8");
    for (const pid of workers.match(/\d+/g) ?? []) process.kill(Number(pid), signal);
  };
  return { tier, server, address, signalHaproxy };
}
