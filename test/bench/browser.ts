/**
 * Measures in Chromium how soon the web UI shows a killed server, a frozen proxy and a stopped coordinator, how soon its
 * pages are usable with many nodes, the size of its script, axe's findings, and the tab's heap size after many changes.
 * Run `npm run build`, then: node --import tsx test/bench/browser.ts [--nodes 1000] [--kills 5] [--changes 5000] [--json]
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Page } from "playwright-core";

import { createGrpcClient } from "../../common/grpc/client.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { axeViolations, openPage, startBrowser, webUiPages } from "../support/browser.js";
import { runDuckctl } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { until } from "../support/until.js";
import { startWebService } from "./support/faulty-service.js";
import { median, readOptions, rounded, textTable } from "./support/figures.js";
import { startBenchTier } from "./support/tier.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), { nodes: 1_000, kills: 5, changes: 5_000 });

const PAGE_LOADS = 7;
const PAINT_SAMPLES = 20;
const IS_DRAINED = `document.querySelector("td .badge.maintenance") !== null`;

const cleanups: (() => unknown)[] = [];
const t = { after: (cleanup: () => unknown) => void cleanups.unshift(cleanup) };
const figures: Record<string, number> = {};
try {
  const services = [await startWebService(), await startWebService()] as const;
  for (const service of services) t.after(() => service.stop());
  const fillers = Array.from({ length: numbers.nodes }, (_, at) => `"10.${at >> 8}.${at & 255}.1:80"`);
  const tier = await startBenchTier(`clusters:
  web:
    type: http
    nodes: ${JSON.stringify(services.map(({ port }) => `127.0.0.1:${port}`))}
    health_checks: [{type: http, every: 1s, timeout: 1s}]
    balancers: [{type: haproxy, name: edge, mode: file, bind: "127.0.0.1:${await freePort()}", path: FOLDER/haproxy.cfg, reload: {master: FOLDER/m.sock}}]
  idle: {type: tcp, pass_without_checks: true, nodes: [${fillers.join(", ")}]}
`);
  t.after(() => tier.stop());
  const duckctl = (...args: readonly string[]) => runDuckctl(["-s", tier.address, ...args]);
  await until(async () => / failed /.test((await duckctl("balancers", "list")).out), "HAProxy's file");
  const haproxy = await startHaproxy({
    files: [join(tier.folder, "haproxy.cfg")],
    masterSocket: join(tier.folder, "m.sock"),
  });
  t.after(() => haproxy.stop());
  await duckctl("wait", "balancers", "--timeout", "1m");
  const browser = await startBrowser(t);
  const address = `http://${tier.httpAddress}`;

  const page = await openPage(browser, address);
  const headline = page.locator(".summary");
  const [victim] = services;
  const detectionsMs: number[] = [];
  for (let kill = 0; kill < numbers.kills; kill++) {
    await headline.getByText(/^All \d+ nodes are healthy\./).waitFor({ timeout: 120_000 });
    const atMs = await victim.injectFault("kill");
    await headline.getByText("1 of 2").waitFor();
    detectionsMs.push(performance.now() - atMs);
    await victim.recover("kill");
  }
  figures["killed server, ms"] = median(detectionsMs);

  const workers = readFileSync(`/proc/${haproxy.pid}/task/${haproxy.pid}/children`, "utf8").trim();
  const frozen = [haproxy.pid, ...workers.split(" ").map(Number)];
  const frozenMs = performance.now();
  for (const pid of frozen) process.kill(pid, "SIGSTOP");
  await page.getByText("out of sync").first().waitFor();
  figures["frozen HAProxy, ms"] = performance.now() - frozenMs;
  for (const pid of frozen) process.kill(pid, "SIGCONT");

  const pages = webUiPages({ cluster: "web", addr: `127.0.0.1:${victim.port}` });
  let violations = 0;
  for (const [path, loaded] of Object.entries(pages)) {
    await page.goto(`${address}${path}`);
    await page.locator(loaded).first().waitFor();
    violations += (await axeViolations(page)).length;
  }
  figures[`axe violations on ${Object.keys(pages).length} pages`] = violations;
  figures["compressed script, kB"] = await page.evaluate(
    `performance.getEntriesByType("resource").filter(({ name }) => name.endsWith(".js"))
      .reduce((sum, { encodedBodySize }) => sum + encodedBodySize / 1000, 0)`,
  );
  await page.goto(address);

  for (const [name, path] of Object.entries({ overview: "/", "cluster page": "/idle" })) {
    const loadTimesMs: number[] = [];
    for (let opening = 0; opening < PAGE_LOADS; opening++) {
      const opened = await openPage(browser, "about:blank");
      // Lets Chromium finish starting the tab's processes, and refills the rate limit that all guests share.
      await sleep(1_000 + numbers.nodes / 10);
      await opened.goto(`${address}${path}`);
      // The page is usable when its table shows status bars, which are loaded last.
      await paintedAt(opened, `document.querySelector("td .bars i") !== null`);
      // Measured from the start of navigation, with an empty cache.
      loadTimesMs.push(await opened.evaluate(() => performance.now()));
      await opened.close();
    }
    figures[`${name} usable with ${numbers.nodes} nodes, ms`] = median(loadTimesMs);
  }
  const list = await openPage(browser, `${address}/idle`);
  await list.locator("td .bars i").first().waitFor();

  const before = await heapMbOf(list);
  const client = createGrpcClient(ControlService, tier.address);
  t.after(() => client.close());
  const node = { cluster: "idle", addr: "10.0.0.1:80" };
  const setIntent = (intent: string) => client.call.setNodeIntent({ node, intent }, { timeoutMs: 10_000 });
  const painted: number[] = [];
  for (let change = 0; change < PAINT_SAMPLES; change++) {
    const seenAtMs = paintedAt(list, IS_DRAINED);
    const startedMs = Date.now();
    await setIntent("drain");
    painted.push((await seenAtMs) - startedMs);

    await setIntent("undrain");
    await paintedAt(list, `!(${IS_DRAINED})`);
  }
  figures["change painted, ms"] = median(painted);
  for (let change = 0; change < numbers.changes; change += 2) {
    await setIntent("drain");
    await setIntent("undrain");
  }
  figures["tab, MB"] = await heapMbOf(list);
  figures["growth from changes, MB"] = (figures["tab, MB"] ?? 0) - before;

  const goneMs = performance.now();
  await tier.coordinator.stop();
  await page.getByText(/^Not live since/).waitFor();
  figures["coordinator gone, ms"] = performance.now() - goneMs;
} finally {
  for (const cleanup of cleanups) await cleanup();
}
if (isJson) console.log(JSON.stringify(figures));
else
  console.log(
    textTable(
      ["web UI", ""],
      Object.entries(figures).map(([name, value]) => [name, String(rounded(value))]),
    ),
  );

/**
 * Unix time in milliseconds of the first frame in which the JavaScript `condition` holds. Checks every frame inside the
 * page, because waiting from outside polls only every 100 ms.
 */
function paintedAt(page: Page, condition: string): Promise<number> {
  return page.evaluate(
    `new Promise((resolve) => {
      const look = () => requestAnimationFrame(${condition} ? () => resolve(Date.now()) : look);
      look();
    })`,
  );
}

/** The size of the page's JavaScript heap after garbage collection, in MB. */
async function heapMbOf(page: Page): Promise<number> {
  const session = await page.context().newCDPSession(page);
  await session.send("HeapProfiler.collectGarbage");
  const { usedSize } = await session.send("Runtime.getHeapUsage");
  await session.detach();
  return usedSize / 1_000_000;
}
