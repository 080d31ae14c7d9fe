/** Follows the page on upgrading Redis, from Redis to Valkey, while a client writes. */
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
import type { ExampleSettings, Write } from "../support/docs/redis-example.js";
import { needProgram } from "../support/needs.js";

const PAGE = "docs/how-to/redis-upgrade.md";
const [functions, save, replicas, switchover, formerPrimary, rollBack, ...others] = blocksOfPage(PAGE);
assert.ok(functions && save && replicas && switchover && formerPrimary && rollBack && others.length === 0);

describe("the upgrade of Redis to Valkey", { concurrency: true }, () => {
  test("loses no acknowledged write, nor does a rollback after the switchover", async (t) => {
    const { ports, writes } = await follow(t, { persistence: "rdb", waitReplicas: 0 }, [
      ...[functions, save, replicas, switchover],
      // The former primary reconnects after the switchover has returned. A full sync would never succeed.
      commands(
        "grep master_link_status:up <(redis-cli -p 6401 info replication) || ! tail -n 20 ~/cache/6401.log",
      ),
      rollBack,
      commands(
        "for port in 6401 6402 6403; do redis-cli -p $port info server; done | grep -ci valkey_ # exits with 1",
      ),
      ...[replicas, switchover, formerPrimary],
    ]);

    await expectWrites(ports, writes);
  });

  test("loses no confirmed write if the primary crashes half-way, and returns too old to sync", async (t) => {
    const { ports, writes } = await follow(t, { persistence: "aof", waitReplicas: 1 }, [
      ...[functions, save, replicas],
      commands(
        "kill -9 $(redis-cli -p 6401 info server | tr -d '\\r' | sed -n 's/^process_id://p')",
        "npx duckctl wait nodes cache 127.0.0.1:6401 --for down",
        "redis-server ~/cache/6401.conf --replicaof 127.0.0.1 0 &",
        `grep "Can't handle RDB format version" ~/cache/6401.log`,
        "grep '127.0.0.1:6401 cannot sync' <(npx duckctl status)",
      ),
      formerPrimary,
    ]);

    await expectWrites(
      ports,
      writes.filter(({ isConfirmed }) => isConfirmed),
    );
  });
});

/** Checks that writes are confirmed after every command, and that all servers run Valkey at the end. */
async function follow(
  t: TestContext,
  settings: ExampleSettings,
  blocks: readonly FencedBlock[],
): Promise<{ readonly ports: readonly number[]; readonly writes: readonly Write[] }> {
  needProgram("valkey-server");
  let ports: readonly number[] = [];
  let writer: Writer | undefined;
  await followPage(t, [...exampleCluster(settings), ...blocks], PAGE, async (command, run, portOf) => {
    ports = SERVER_PORTS.map(portOf);
    if (command.includes("failovers check")) writer = new Writer(t, ports);
    await run();
    await writer?.progress();
  });
  assert.ok(writer !== undefined);
  await writer.stop();
  for (const port of ports) assert.match(String(await send(port, "INFO", "server")), /^valkey_version:/m);
  t.diagnostic(`${writer.acknowledged.length} acknowledged writes`);
  return { ports, writes: writer.acknowledged };
}
