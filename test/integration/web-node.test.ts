/** Uses the Incidents, Events and Node pages in a real browser. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";

import { atEnd } from "../support/at-end.js";
import { openPage, startBrowser } from "../support/browser.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { startTestTier } from "../support/test-tier.js";

const markup = (name: string): string => `<img src=x onerror=alert(1)><em>${name}</em>`;

longTest("an operator follows an outage through the Incidents, Events and Node pages", async (t) => {
  let body = "fine";
  const port = await freePort();
  const addr = `127.0.0.1:${port}`;
  const server = createServer((_request, response) => response.end(body)).listen(port, "127.0.0.1");
  await once(server, "listening");
  const stopServer = (): void => server.close().closeAllConnections();
  atEnd(t, stopServer);
  const tier = await startTestTier({
    withAgent: true,
    yaml: `
clusters:
  other: {type: tcp}
  events:
    type: http
    nodes: [{addr: "${addr}", rack: "${markup("attribute")}"}]
    health_checks: [{type: http, url: /, every: 200ms, timeout: 30s, expect_body: fine}]
`,
  });
  atEnd(t, () => tier.stop());
  const origin = `http://${tier.coordinator.httpAddress}`;
  const page = await openPage(await startBrowser(t), `${origin}/events`);
  const title = (name: string) => page.getByRole("heading", { level: 1, name, exact: true }).waitFor();
  const menu = (name: string) =>
    page.getByRole("navigation", { name: "Pages" }).getByRole("link", { name }).click();
  const press = (name: string) => page.getByRole("button", { name, exact: true }).click();
  const card = (name: string) => page.getByRole("region", { name });
  const rows = (name: string) => page.getByRole("table", { name }).locator("tbody tr");
  const assertNoMarkup = async () => assert.equal(await page.locator("img, em").count(), 0);

  await t.test("a cluster named events keeps its URLs, and unknown URLs are reported", async () => {
    await rows("Nodes").getByRole("link", { name: addr, exact: true }).waitFor();
    await page.goto(`${origin}/nosuch`);
    await title("Page not found");
    await page.goto(`${origin}/events/127.0.0.1:1`);
    await title("Node not found");
    await page.goto(`${origin}/events/${addr}`);
    await title(addr);
    await page.locator(".summary").getByText(`${addr} is healthy (since`).waitFor();
    await card("Attributes").getByText("Sign in to see attributes").waitFor();
  });

  await t.test("the node page explains a failure as it happens", async () => {
    body = markup("error");
    await rows("Latest check results").getByText(markup("error")).first().waitFor();
    await rows("Recent checks").getByText("bad body").first().waitFor();
    await assertNoMarkup();

    // A new leader waits for three check timeouts before it acts on a failure, unless a local agent proves it.
    stopServer();

    const decision = page.getByRole("article");
    await decision.getByText("Down", { exact: true }).first().waitFor();
    await decision.getByText("Coordinator votes: 1 of 1").waitFor();
    await card("Availability")
      .getByRole("img", { name: /unavailable for/ })
      .waitFor();
    await card("Check latency").getByText("p99").waitFor();

    await rows("Decision history").last().getByRole("link").click();
    await card("Earlier decision").getByText("Healthy", { exact: true }).first().waitFor();
    assert.match(page.url(), /\?cut=\d+$/);
    await page.goto(`${origin}/events/${addr}?cut=999999`);
    await card("Latest decision").getByText("Decision 999999 is not in this node's history").waitFor();
  });

  await t.test("a guest can neither acknowledge the incident nor read the audit log", async () => {
    await menu("Incidents");
    await card("1 of 1 node down").getByRole("link", { name: "events" }).waitFor();
    assert.equal(await page.getByRole("button", { name: "Acknowledge" }).count(), 0);
    await menu("Events");
    await title("Events");
    await page.getByRole("link", { name: "Audit log" }).click();
    await page.getByText("you need the admin role").waitFor();
  });

  await t.test("an admin acknowledges the incident, and drains the node", async () => {
    await page.goto(
      (JSON.parse(await succeed(tier, "dashboard", "-o", "json")) as { address: string }).address,
    );
    await page.getByText("Sign out").waitFor();
    await menu("Incidents");
    await press("Acknowledge");
    await page.getByRole("dialog").getByRole("button", { name: "Acknowledge", exact: true }).click();
    await card("1 of 1 node down")
      .getByText(/^By .*, until it is resolved$/)
      .waitFor();
    await assertNoMarkup();

    await page.goto(`${origin}/events/${addr}`);
    await card("Attributes").getByText(markup("attribute")).waitFor();
    await press("Drain");
    await page.getByRole("dialog").getByLabel("Reason").fill(markup("reason"));
    await page.getByRole("dialog").getByRole("button", { name: "Drain", exact: true }).click();
    await card("Status").getByText(markup("reason")).waitFor();
    await assertNoMarkup();
  });

  await t.test("the table lists the recovered incident, and filters it", async () => {
    await menu("Incidents");
    await page.getByText("No open incidents.").first().waitFor();
    await rows("Incidents").getByText("1 of 1 node down").click();
    await rows("Incidents").getByText("Notifications").waitFor();
    await page
      .locator(".figure", { hasText: "Mean time to resolve" })
      .getByText(/^[\d.]+ (ms|s|min)/)
      .waitFor();
    await page.getByRole("combobox", { name: "Cluster" }).selectOption("other");
    await card("All incidents").getByText("No matching incidents.").waitFor();
  });

  await t.test("the events can be filtered, expanded, paused and paged", async () => {
    await menu("Events");
    await page.getByLabel("Filter events").fill("<EM>reason");
    await page.getByText(/^Searched \d+ events, from now back to/).waitFor();
    await page.getByRole("combobox", { name: "Kind" }).selectOption("Override");
    await page.reload();
    await rows("Events").getByText(markup("reason")).click();
    await rows("Events").getByText("event ID").waitFor();
    assert.equal(await rows("Events").count(), 1);
    await assertNoMarkup();

    await press("Pause");
    for (let round = 1; round <= 50; round++)
      await succeed(tier, "nodes", "disable", "events", addr, "--reason", `round ${round}.`);
    await page.getByLabel("Filter events").fill("");
    await page.getByText(/^Searched/).waitFor({ state: "detached" });
    await page.getByText("No older events are retained.").waitFor();
    assert.equal(await rows("Events").count(), 1);
    await press("Resume");
    await rows("Events").first().getByText("round 50.").waitFor();
    assert.equal(await rows("Events").count(), 50);
    await press("Older");
    await rows("Events").first().getByText(markup("reason")).first().waitFor();
    await press("Newest");
    await rows("Events").first().getByText("round 50.").waitFor();
    await succeed(tier, "nodes", "disable", "events", addr, "--reason", "live");
    await rows("Events").first().getByText("live").waitFor();
    await rows("Events").first().getByRole("link").click();
    await title(addr);
  });

  await t.test("the audit log names the user, the action and the reason", async () => {
    await page.goto(`${origin}/events?page&tab=audit&filter=onerror`);
    const entry = rows("Audit log");
    await entry.getByText(markup("reason")).waitFor();
    assert.match(await entry.innerText(), /Accepted.*user.*drain/s);
    await assertNoMarkup();
    await page.getByRole("combobox", { name: "Result" }).selectOption("Refused");
    await card("Changes and refused requests").getByText("No matching entries.").waitFor();
  });

  assert.deepEqual(page.complaints, []);
});
