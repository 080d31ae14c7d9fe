import assert from "node:assert/strict";
import { readFile, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { ClusterduckError } from "../../common/errors.js";
import { silentLogger } from "../../common/logging/logger.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { MEASURED_START_MS, measuredClusters, measuredNode } from "../../test/support/measured-clusters.js";
import { until } from "../../test/support/until.js";
import { realDisk } from "../log/storage/disk.js";
import type { Disk } from "../log/storage/disk.js";
import { MEASUREMENTS_FILE } from "./measurements-file.js";
import { MeasurementUpkeep } from "./upkeep.js";

const MINUTE_MS = 60_000;
const WEB = measuredNode("web", 1);
const STARTED = { hasStarted: true };

test("a restart keeps all points and the steps in progress", async (t) => {
  const directory = await temporaryFolder(t);
  const before = await start(directory);
  await before.configure({ web: 250 });
  for (let minute = 0; minute < 130; minute += 1) {
    for (let index = 1; index <= 250; index += 1) before.pass(measuredNode("web", index), minute + index);
    before.clock.stepWall(MINUTE_MS);
  }
  await before.upkeep.close(STARTED);

  const after = await start(directory, { startMs: before.clock.wallMs() });
  await after.configure({ web: 250 });
  await after.upkeep.close({ hasStarted: false });

  for (const since of ["1h", "24h", "7d", "90d"]) {
    const request = { cluster: "web", withNodes: true, since };
    assert.deepEqual(await after.get(request), await before.get(request));
  }
  assert.equal((await after.get({ cluster: "web" })).clusters[0]?.points.length, 5);
  assert.deepEqual([...before.warnings, ...after.warnings], []);
});

test("the file is saved every 15 minutes", async (t) => {
  const directory = await temporaryFolder(t);
  const { clock, pass, upkeep } = await start(directory);
  pass(WEB, 1);

  await clock.advance(15 * MINUTE_MS);

  await until(async () => (await readdir(directory)).join() === MEASUREMENTS_FILE, "the file is saved");
  await upkeep.close(STARTED);
});

test("a damaged file or an unknown version gives one warning, and the next save replaces the file", async (t) => {
  const directory = await temporaryFolder(t);
  const path = join(directory, MEASUREMENTS_FILE);
  const first = await start(directory);
  first.pass(WEB, 1);
  await first.upkeep.close(STARTED);
  const good = await readFile(path);
  const flipped = (at: number) => good.map((byte, index) => (index === at ? byte ^ 0x40 : byte));
  const newer = Buffer.from(good.toString("latin1").replace(" 1\n", " 2\n"), "latin1");

  for (const bytes of ["", newer, good.subarray(0, 29), good.subarray(0, -5), flipped(good.length - 6)]) {
    await writeFile(path, bytes);
    const { upkeep, warnings, pass, get } = await start(directory);
    pass(measuredNode("cache", 1), 1);
    await upkeep.close(STARTED);

    assert.deepEqual(warnings, ["measurements.not_loaded"]);
    assert.deepEqual((await get({ cluster: "web" })).clusters[0]?.points, []);
    assert.equal((await readFile(path)).toString("latin1", 0, 27), "clusterduck measurements 1\n");
  }
});

test("a full disk gives a warning and keeps the previous file", async (t) => {
  const directory = await temporaryFolder(t);
  const first = await start(directory);
  first.pass(WEB, 1);
  await first.upkeep.close(STARTED);
  const saved = await readFile(join(directory, MEASUREMENTS_FILE));
  const write = () => Promise.reject(new ClusterduckError("DISK_FULL", "no space left"));
  const full: Partial<Disk> = { open: async (...args) => ({ ...(await realDisk.open(...args)), write }) };

  for (const disk of [full, { freeBytes: async () => 1_000_000 }]) {
    const { upkeep, warnings, pass } = await start(directory, { disk });
    pass(measuredNode("cache", 1), 1);
    await upkeep.close(STARTED);

    assert.deepEqual(warnings, ["measurements.not_saved"]);
    assert.deepEqual(await readdir(directory), [MEASUREMENTS_FILE]);
    assert.deepEqual(await readFile(join(directory, MEASUREMENTS_FILE)), saved);
  }
});

test("a disk that hangs does not prevent a stop", async () => {
  const { clock, upkeep } = await start("unused", { disk: { list: () => new Promise(() => undefined) } });

  const closed = upkeep.close(STARTED);
  await clock.advance(5_000);

  await closed;
  assert.equal(clock.pendingTimers, 0);
});

test("removed nodes and clusters are freed, but only when the state is known to be current", async (t) => {
  let hasLeader = false;
  const readBarrier = async (): Promise<void> => assert.ok(hasLeader);
  const { clock, store, pass, configure, upkeep } = await start(await temporaryFolder(t), { readBarrier });
  const subjects = (): readonly string[] => [...store.all()].map(({ cluster, addr }) => `${cluster}/${addr}`);
  for (const node of [WEB, measuredNode("web", 2), measuredNode("cache", 1)]) pass(node, 1);
  await configure({ web: 1 });

  await clock.advance(MINUTE_MS);
  assert.equal(subjects().length, 5);
  hasLeader = true;
  await clock.advance(MINUTE_MS);
  pass(measuredNode("cache", 1), 1);

  assert.deepEqual(subjects(), ["web/", `web/${WEB.addr}`]);
  await upkeep.close(STARTED);
});

async function start(
  directory: string,
  {
    startMs = MEASURED_START_MS,
    disk = {},
    readBarrier = async () => undefined,
  }: { startMs?: number; disk?: Partial<Disk>; readBarrier?: () => Promise<void> } = {},
) {
  const fixture = await measuredClusters(startMs);
  const warnings: string[] = [];
  const upkeep = new MeasurementUpkeep({
    ...fixture,
    directory,
    replica: { readBarrier },
    disk: { ...realDisk, ...disk },
    logger: { ...silentLogger, warn: (event) => void warnings.push(event) },
  });
  return { ...fixture, upkeep, warnings };
}
