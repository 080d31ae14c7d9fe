/** Tests the web UI in a real browser, against a real coordinator, servers and HAProxy. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { atEnd } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { axeViolations, openPage, startBrowser, webUiPages } from "../support/browser.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import type { HaproxyServer } from "../support/haproxy.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { TierProcess } from "../support/coordinator-tier.js";
import { createTlsTier } from "../support/tls.js";
import { succeed } from "../support/duckctl.js";
import { startTestTier } from "../support/test-tier.js";
import type { TestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";
import type { WebServer } from "../support/web-server.js";

test("the web UI shows a dead server with its votes, a paused proxy and a stopped coordinator", async (t) => {
  const { tier, servers, haproxy, address } = await startSmallTier(t);
  const [first] = servers;
  const browser = await startBrowser(t);
  const page = await openPage(browser, address);
  await page
    .locator(".summary")
    .getByText(/^(All \d+ nodes are|The only node is) healthy\./)
    .waitFor();

  const signalHaproxy = (signal: NodeJS.Signals): void => {
    for (const pid of [haproxy.pid, ...haproxy.workers]) process.kill(pid, signal);
  };
  signalHaproxy("SIGSTOP");
  await first.stop();
  await page
    .locator(".summary")
    .getByText(/1 of 2|out of sync since/)
    .waitFor();
  await page.locator("ul.problems").getByRole("link", { name: first.addr }).click();
  await page.locator(".summary").getByText(`${first.addr} is down`).waitFor();
  const verdict = page.getByRole("article");
  await verdict.getByText("Coordinator votes: 1 of 1").waitFor();
  await page.getByText("the proxy of edge may still send requests to it").waitFor();
  const explained = await tier.duckctl("explain", "web", first.addr);
  assert.match(explained.out, /Out of rotation, but the proxy of edge may still send requests to it/);
  await page.getByRole("link", { name: "Load balancers", exact: true }).click();
  await page
    .getByText(/^(Out of sync|Failed)$/)
    .first()
    .waitFor();

  await page.goBack();
  await verdict.getByText("edge on local has not responded").waitFor();
  await verdict.getByText("edge on local failed to apply the change").waitFor();
  signalHaproxy("SIGCONT");
  await verdict.getByText("edge on local applied the change").waitFor();
  await page.getByText(/^Out of rotation(:|$)/).waitFor();

  await tier.coordinator.stop();
  await page
    .getByRole("alert")
    .getByText(/^Not live since/)
    .waitFor();
  assert.deepEqual(page.complaints, []);
});

longTest("without a quorum, every page shows the age of its data and that there is no leader", async (t) => {
  const server = await startWebServer();
  atEnd(t, () => server.stop());
  const tier = await startCoordinatorTier(t, {
    yaml: `clusters: {web: {type: http, nodes: ["${server.addr}"], health_checks: [{type: http, url: /health, every: 200ms}]}}`,
  });
  await tier.settled();
  await eventually("the node is healthy", async () =>
    (await tier.duckctl("nodes", "list", "web")).out.includes("healthy"),
  );
  const browser = await startBrowser(t);
  const address = `http://${tier.of("c1").http}`;
  const page = await openPage(browser, address);
  await page
    .locator(".summary")
    .getByText(/^(All \d+ nodes are|The only node is) healthy\./)
    .waitFor();

  await Promise.all(["c2", "c3"].map((id) => tier.of(id).program().kill()));
  await server.stop();

  const summary = page.locator(".summary");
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
  await page.getByText("is unreachable, last seen").first().waitFor();
  await page.getByText("Start the unreachable coordinators").waitFor();
  assert.deepEqual(page.complaints, []);
});

longTest(
  "every page passes the accessibility and layout checks, in both colour schemes and at three widths",
  async (t) => {
    const { tier, servers, address } = await startSmallTier(t);
    const [first] = servers;
    await tier.duckctl("nodes", "add", "web", "ip-10-20-30-40.eu-west-1.compute.internal:8443");
    await first.stop();
    await tier.eventually(["incidents", "list", "-o", "json"], ({ out }) => out.includes(first.addr));
    const signIn = JSON.parse((await tier.duckctl("dashboard", "-o", "json")).out) as { address: string };
    const page = await openPage(await startBrowser(t), signIn.address);
    await page.getByRole("button", { name: "Sign out" }).waitFor();
    const hosts = new Set<string>();
    page.on("request", (request) => hosts.add(new URL(request.url()).origin));

    for (const [path, loaded] of Object.entries(webUiPages({ cluster: "web", addr: first.addr }))) {
      await page.goto(`${address}${path}`);
      await page.locator(loaded).first().waitFor();
      for (const [width, colorScheme] of [
        [1_280, "light"],
        [700, "light"],
        [360, "dark"],
      ] as const) {
        await page.setViewportSize({ width, height: 800 });
        await page.emulateMedia({ colorScheme });
        const place = `${path} at ${width} px`;
        // Tables and charts adapt to a new width in the next frames.
        await until(
          () => page.evaluate<boolean>("document.documentElement.scrollWidth === innerWidth"),
          `${place} does not scroll sideways`,
        );
        assert.deepEqual(await axeViolations(page), [], place);
        // Text for screen readers only (.visually-hidden) is meant to take no space.
        const squeezed = `[...document.querySelectorAll("main :is(span, p, td > div):not(.visually-hidden)")]
          .filter((each) => each.checkVisibility() && each.textContent.trim() !== "")
          .filter(({ offsetWidth, textContent }) => offsetWidth === 0 || (textContent.length > 60 && offsetWidth < 120))
          .map((each) => each.textContent)`;
        assert.deepEqual(await page.evaluate(squeezed), [], `${place} has no room for these`);
      }
    }
    assert.deepEqual([...hosts], [address]);
    assert.deepEqual(page.complaints, []);
  },
);

longTest(
  "a signed-in operator can act on a node from its page, and read the coordinator's log",
  async (t) => {
    const { tier, servers, address } = await startSmallTier(t);
    const [{ addr }] = servers;
    const browser = await startBrowser(t);
    const signIn = JSON.parse((await tier.duckctl("dashboard", "-o", "json")).out) as { address: string };
    const page = await openPage(browser, signIn.address);
    await page
      .locator(".summary")
      .getByText(/^(All \d+ nodes are|The only node is) healthy\./)
      .waitFor();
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
    await page.getByText("Draining, no new connections: new disk").waitFor();
    await press("Enable");
    await dialog.getByRole("button", { name: "Enable", exact: true }).click();
    await summary.getByText(`${addr} is healthy`).waitFor();

    await press("Remove");
    await dialog.getByRole("button", { name: "Remove", exact: true }).click();
    await page.getByRole("heading", { level: 1, name: "web", exact: true }).waitFor();

    await page.getByRole("link", { name: "Coordinators", exact: true }).click();
    await page.getByText("Log of coordinator").click();
    await page
      .getByRole("listitem")
      .filter({ hasText: "coordinator started" })
      .getByText("cluster id")
      .waitFor();

    await page.getByText("Log of coordinator").click();

    // Ending the session outside the page signs the page out too.
    await page.evaluate('fetch("/api/v1/session", { method: "DELETE" })');
    await page.getByText("Log of coordinator").waitFor({ state: "detached" });
    // The page may send one more request before it learns of the removal or sign-out, and the browser logs that error.
    const isExpectedError = (line: string): boolean => /of 404 .*\/explain$|of 40[13] /.test(line);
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
    const browser = await startBrowser(t);
    const page = await openPage(browser, `https://${tier.of("c1").http}`, { width: 360 });

    await page.getByLabel("Access token").fill(token);
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByRole("link", { name: "Coordinators", exact: true }).click();
    await page.getByText("3 of 3 coordinators are available").first().waitFor();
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

type SmallTier = {
  readonly tier: TestTier;
  readonly servers: readonly [WebServer, WebServer];
  readonly haproxy: HaproxyServer & { readonly workers: readonly number[] };
  readonly address: string;
};

async function startSmallTier(t: TestContext): Promise<SmallTier> {
  const servers = await Promise.all([startWebServer(), startWebServer()]);
  atEnd(t, () => Promise.all(servers.map((server) => server.stop())));
  const tier = await startTestTier({
    yaml: `
clusters:
  web:
    type: http
    nodes: ${JSON.stringify(servers.map(({ addr }) => addr))}
    health_checks: [{type: http, url: /health, every: 200ms, timeout: 5s}]
    balancers:
      - {type: haproxy, name: edge, mode: file, bind: "127.0.0.1:${await freePort()}", path: FOLDER/haproxy.cfg, reload: {master: FOLDER/m.sock}}
`,
  });
  atEnd(t, () => tier.stop());
  await tier.eventually(["balancers", "list"], ({ out }) => / failed /.test(out));
  const masterSocket = join(tier.folder, "m.sock");
  const haproxy = await startHaproxy({ files: [join(tier.folder, "haproxy.cfg")], masterSocket });
  atEnd(t, () => haproxy.stop());
  await tier.eventually(["wait", "balancers", "--timeout", "1m"], ({ code }) => code === 0);
  const workers = readFileSync(`/proc/${haproxy.pid}/task/${haproxy.pid}/children`, "utf8");
  return {
    tier,
    servers,
    haproxy: { ...haproxy, workers: workers.trim().split(" ").map(Number) },
    address: `http://${tier.coordinator.httpAddress ?? ""}`,
  };
}
