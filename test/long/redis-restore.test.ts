/** Follows the page on restoring an RDB file, while a client tries to write to every server. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";

import { followPage } from "../support/docs/follow.js";
import type { FencedBlock } from "../support/docs/markdown.js";
import {
  SERVER_PORTS,
  Writer,
  blocksOfPage,
  commands,
  exampleCluster,
  expectWrites,
  send,
} from "../support/docs/redis-example.js";
import type { ExampleSettings } from "../support/docs/redis-example.js";
import { until } from "../support/until.js";

const PAGE = "docs/how-to/redis-restore.md";
const [check, stop, moveAside, copyRdb, copyAof, load, promote, replicas, undo, ...others] =
  blocksOfPage(PAGE);
assert.ok(check && stop && moveAside && copyRdb && copyAof && load && promote && replicas && undo);
assert.deepEqual(others, []);

/** The snapshot shares the cluster's replication ID, and the replicas are ahead of it in offset and in keys. */
const takeSnapshot = commands(
  `redis-cli -p 6401 function load "$(printf '#!lua name=lib\\nredis.register_function("one", function() return 1 end)')"`,
  "redis-cli -p 6401 set dataset snapshot ex 3600",
  "redis-cli -p 6401 --rdb ~/backup.rdb",
  "redis-cli -p 6401 mset dataset newer only-in-newer 1",
);

describe("a restore of Redis", { concurrency: true }, () => {
  test("without persistence replaces newer data, and undoing it brings back every acknowledged write", async (t) => {
    const steps = [check, stop, moveAside, copyRdb, load, promote, replicas];

    const { ports, before } = await follow(t, { persistence: "none", waitReplicas: 0 }, [
      ...steps,
      undo,
      ...steps,
    ]);

    await expectWrites(ports, before.stop);
  });

  test("with an AOF and wait_replicas backs up a replica that kept its data, and can restore that backup", async (t) => {
    const [first, rest] = [
      [check, stop, moveAside],
      [copyRdb, copyAof, load, promote, replicas],
    ];

    const { ports, before } = await follow(t, { persistence: "aof", waitReplicas: 1 }, [
      ...first,
      commands("rmdir ~/cache/6403 && mv ~/cache/6403.replaced-* ~/cache/6403"),
      ...rest,
      commands("cp ~/cache/agent/redis-backups/cache/*.rdb ~/backup.rdb"),
      ...first,
      ...rest,
    ]);

    await expectWrites(ports, before.restore);
  });
});

type Writes = Writer["acknowledged"];

/**
 * Runs two restores: of the snapshot, and then of the newer data that it replaced.
 * @returns The writes from before the first restore began, and from before it stopped the primary.
 */
async function follow(
  t: TestContext,
  settings: ExampleSettings,
  blocks: readonly FencedBlock[],
): Promise<{ readonly ports: readonly number[]; readonly before: Record<"restore" | "stop", Writes> }> {
  const datasets = ["snapshot", "newer"];
  const before: Record<"restore" | "stop", Writes> = { restore: [], stop: [] };
  let ports: readonly number[] = [];
  let writer!: Writer;
  let [restores, writesBefore] = [0, 0];
  const all = [...exampleCluster(settings), takeSnapshot, ...blocks];

  await followPage(t, all, PAGE, async (command, run, portOf) => {
    ports = SERVER_PORTS.map(portOf);
    if (command.includes("info keyspace"))
      await until(() => send(portOf(6401), "DBSIZE").catch(() => null), "the primary has loaded the file");
    await run();
    if (command.includes("mset")) {
      writer = new Writer(t, ports);
      await writer.progress();
      before.restore = [...writer.acknowledged];
      await expectWrites(ports, before.restore);
    } else if (command.includes("--for down")) {
      writesBefore = writer.acknowledged.length;
      if (restores === 0) before.stop = [...writer.acknowledged];
    } else if (command.endsWith("--timeout 10m")) {
      await writer.progress();
      await expectRestored(ports, datasets[restores++] ?? "", writer.acknowledged.slice(writesBefore));
    }
  });

  await writer.stop();
  assert.equal(restores, datasets.length);
  return { ports, before };
}

/** Every server has the restored data and no other. Each later write went into that data, and is kept. */
async function expectRestored(ports: readonly number[], dataset: string, laterWrites: Writes): Promise<void> {
  assert.deepEqual(new Set(laterWrites.map((write) => write.dataset)), new Set([dataset]));
  await expectWrites(ports, laterWrites);
  for (const port of ports) {
    assert.equal(await send(port, "GET", "dataset"), dataset);
    assert.equal(await send(port, "EXISTS", "only-in-newer"), dataset === "newer" ? 1 : 0);
    assert.match(String(await send(port, "FUNCTION", "LIST")), /lib/);
  }
}
