/**
 * What somebody with the page open sees, and when, in a real Chromium: a killed server, a proxy that stands still, a coordinator
 * that is gone; how soon a thousand nodes are there and a change is painted; and what the tab holds after many changes.
 * Run: node --import tsx bench/browser.ts [--nodes 1000] [--kills 5] [--changes 5000] [--json]
 * The programs come from dist/: `npm run build` first.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";

import { createGrpcClient } from "../common/grpc/client.js";
import { ControlService } from "../proto/gen/clusterduck/v1/control_pb.js";
import { openPage, startBrowser } from "../test/support/browser.js";
import { runDuckctl } from "../test/support/duckctl.js";
import { freePort } from "../test/support/free-port.js";
import { startHaproxy } from "../test/support/haproxy.js";
import { until } from "../test/support/until.js";
import { startWebService } from "./support/faulty-service.js";
import { median, readOptions, rounded, textTable } from "./support/figures.js";
import { startTier } from "./support/tier.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), { nodes: 1_000, kills: 5, changes: 5_000 });

const OPENINGS = 9;
const PAINTED = 20;

const ends: (() => unknown)[] = [];
const t = { after: (end: () => unknown) => void ends.unshift(end) };
const figures: Record<string, number> = {};
try {
  const services = [await startWebService(), await startWebService()] as const;
  for (const service of services) t.after(() => service.stop());
  const fillers = Array.from({ length: numbers.nodes }, (_, at) => `"10.${at >> 8}.${at & 255}.1:80"`);
  const tier = await startTier(`clusters:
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
  const headline = page.getByRole("heading", { level: 1 });
  const [victim] = services;
  const seen: number[] = [];
  for (let kill = 0; kill < numbers.kills; kill++) {
    await headline.getByText(/^All \d+ nodes are healthy\./).waitFor({ timeout: 120_000 });
    const atMs = await victim.breakIt("kill");
    await headline.getByText("1 of 2").waitFor();
    seen.push(performance.now() - atMs);
    await victim.mend("kill");
  }
  figures["killed server, ms"] = median(seen);

  const workers = readFileSync(`/proc/${haproxy.pid}/task/${haproxy.pid}/children`, "utf8").trim();
  const frozen = [haproxy.pid, ...workers.split(" ").map(Number)];
  const frozenMs = performance.now();
  for (const pid of frozen) process.kill(pid, "SIGSTOP");
  await page.getByText("out of sync").first().waitFor();
  figures["frozen HAProxy, ms"] = performance.now() - frozenMs;
  for (const pid of frozen) process.kill(pid, "SIGCONT");

  const openList = async (): Promise<{ readonly list: Page; readonly afterMs: number }> => {
    const list = await openPage(browser, `${address}/idle`);
    await list.locator("ul.rows li").first().waitFor();
    // Since the address was opened; the tab itself is Chromium's.
    return { list, afterMs: await list.evaluate(() => performance.now()) };
  };
  const openings: number[] = [];
  for (let opening = 0; opening < OPENINGS; opening++) {
    const { list, afterMs } = await openList();
    openings.push(afterMs);
    await list.close();
  }
  figures[`${numbers.nodes} nodes, ms`] = median(openings);
  const { list } = await openList();

  const before = await heapOf(list);
  const client = createGrpcClient(ControlService, tier.address);
  t.after(() => client.close());
  const node = { cluster: "idle", addr: "10.0.0.1:80" };
  const say = (intent: string) => client.call.setNodeIntent({ node, intent }, { timeoutMs: 10_000 });
  const painted: number[] = [];
  for (let change = 0; change < PAINTED; change++) {
    const seenAtMs = paintedAt(list, "drain");
    const startedMs = Date.now();
    await say("drain");
    painted.push((await seenAtMs) - startedMs);

    await say("undrain");
    await list.getByText("drain", { exact: true }).waitFor({ state: "detached" });
  }
  figures["change painted, ms"] = median(painted);
  for (let change = 0; change < numbers.changes; change += 2) {
    await say("drain");
    await say("undrain");
  }
  figures["tab, MB"] = await heapOf(list);
  figures["of these by changes, MB"] = (figures["tab, MB"] ?? 0) - before;

  const goneMs = performance.now();
  await tier.coordinator.stop();
  await page.getByText(/^Not live since/).waitFor();
  figures["coordinator gone, ms"] = performance.now() - goneMs;
} finally {
  for (const end of ends) await end();
}
if (isJson) console.log(JSON.stringify(figures));
else
  console.log(
    textTable(
      ["seen in the page", ""],
      Object.entries(figures).map(([name, value]) => [name, String(rounded(value))]),
    ),
  );

/** When some words are in a frame, Unix milliseconds: looked for in each, as waiting from outside the page looks every 100 ms. */
function paintedAt(page: Page, words: string): Promise<number> {
  return page.evaluate(
    `new Promise((resolve) => {
      const look = () => {
        const isThere = document.querySelector("ul.rows").textContent.includes(${JSON.stringify(words)});
        requestAnimationFrame(isThere ? () => resolve(Date.now()) : look);
      };
      look();
    })`,
  );
}

/** What its scripts hold once nothing is left to collect. */
async function heapOf(page: Page): Promise<number> {
  const session = await page.context().newCDPSession(page);
  await session.send("HeapProfiler.collectGarbage");
  const { usedSize } = await session.send("Runtime.getHeapUsage");
  await session.detach();
  return usedSize / 1_000_000;
}
