/** The clients in examples/confirmed-writes print "confirmed" only for a write that a replica has. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { connect, createServer } from "node:net";
import type { Socket } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Redis } from "ioredis";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { freePort } from "../support/free-port.js";
import { listenForTest } from "../support/listening.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import { until } from "../support/until.js";

const EXAMPLES = fileURLToPath(new URL("../../examples/confirmed-writes", import.meta.url));

/** What happens to a connection when the client sends WAIT. The server has run the commands before it. */
type Fault = "closes after the replies" | "closes before the replies" | "hangs";
const FAULTS: readonly Fault[] = ["closes after the replies", "closes before the replies", "hangs"];

test("the examples never confirm a write that the replica lacks", async (t) => {
  const { primary, replica, sentinelWith } = await startCluster(t);
  const clients = [
    [process.execPath, "write.mjs"],
    [needProgram("redis-py"), "write.py"],
  ] as const;
  /** Runs both examples concurrently. Each gets its own key, which is the command's first argument. */
  const run = (fault: Fault | null, name: string, key: string, ...args: readonly string[]) =>
    Promise.all(
      clients.map(async ([program, file]) => {
        const words = [join(EXAMPLES, file), String(await sentinelWith(fault)), name, `${key} ${file}`];
        return (await promisify(execFile)(program, [...words, ...args])).stdout.trim();
      }),
    );
  const valuesOn = (server: Redis, key: string) => server.mget(clients.map(([, file]) => `${key} ${file}`));

  await t.test("a replicated write is confirmed, and a rejected one is not", async () => {
    assert.deepEqual(await run(null, "SET", "order", "paid"), ["confirmed", "confirmed"]);
    assert.deepEqual(await valuesOn(replica, "order"), ["paid", "paid"]);
    assert.deepEqual(await run(null, "INCR", "order"), ["unknown", "unknown"]);
  });

  await t.test("WAITAOF counts the primary's disk and the replica's", async () => {
    await primary.set("durable", "1");

    assert.deepEqual(await primary.call("WAITAOF", 1, 1, 0), [1, 1]);
  });

  // The replica stays connected, but applies no more writes.
  await replica.call("CLIENT", "PAUSE", "600000", "WRITE");

  await t.test("inside MULTI, WAIT succeeds for a write that the replica lacks", async () => {
    const replies = await primary.multi().set("inside", "1").wait(1, 0).exec();

    assert.deepEqual(replies?.at(-1), [null, 1]);
    assert.equal(await replica.get("inside"), null);
  });

  await t.test("a timeout is unknown, and so is a retry that changes nothing", async () => {
    assert.deepEqual(await run(null, "SET", "lock", "mine", "NX"), ["unknown", "unknown"]);
    assert.deepEqual(await valuesOn(primary, "lock"), ["mine", "mine"]);
    assert.deepEqual(await run(null, "SET", "lock", "mine", "NX"), ["unknown", "unknown"]);
    assert.deepEqual(await valuesOn(replica, "lock"), [null, null]);
  });

  for (const fault of FAULTS) {
    await t.test(`if the connection ${fault}, the write is unknown and runs once`, async () => {
      assert.deepEqual(await run(fault, "INCR", fault), ["unknown", "unknown"]);
      assert.deepEqual(await valuesOn(primary, fault), ["1", "1"]);
      assert.deepEqual(await valuesOn(replica, fault), [null, null]);
    });
  }

  await t.test(
    "the same fault makes a plain SET and WAIT confirm a write that the replica lacks",
    async () => {
      const sentinels = [{ host: "127.0.0.1", port: await sentinelWith("closes after the replies") }];
      const plain = closedAtEnd(t, new Redis({ sentinels, name: "orders" }));

      await plain.set("plain", "1");

      assert.equal(await plain.wait(1, 2_000), 1);
      assert.equal(await replica.get("plain"), null);
    },
  );

  await t.test("a retry is confirmed once the replica has caught up", async () => {
    await replica.call("CLIENT", "UNPAUSE");

    assert.deepEqual(await run(null, "SET", "lock", "mine", "NX"), ["confirmed", "confirmed"]);
    assert.deepEqual(await valuesOn(replica, "lock"), ["mine", "mine"]);
  });
});

/** Uses Valkey, because in Redis 7.0 any command makes WAIT cover all earlier writes, which hides these faults. */
async function startCluster(t: TestContext) {
  const config = { appendonly: "yes" };
  const first = await startRedis({ program: "valkey-server", config });
  atEnd(t, () => first.stop());
  const second = await startRedis({
    program: "valkey-server",
    config: { ...config, replicaof: `127.0.0.1 ${first.port}` },
  });
  atEnd(t, () => second.stop());
  const [primary, replica] = [closedAtEnd(t, new Redis(first.port)), closedAtEnd(t, new Redis(second.port))];
  await until(async () => (await primary.wait(1, 100)) === 1, "the replica is in sync");

  const [file, port] = [join(await temporaryFolder(t), "clusterduck.yaml"), await freePort()];
  await writeFile(
    file,
    `clusters:
  orders:
    type: redis
    failover: manual
    failover_policy: {wait_replicas: 1}
    nodes: ["${first.addr}", "${second.addr}"]
    health_checks: [{type: info, require_role: primary, every: 300ms, timeout: 10s}]
coordinator: {data_dir: coordinator, listen: "127.0.0.1:0", http: "127.0.0.1:0", sentinel: "127.0.0.1:${port}"}
`,
  );
  const coordinator = runProgram("duck-coordinator", ["-c", file]);
  atEnd(t, () => coordinator.kill());
  await coordinator.event(({ event }) => event === "coordinator.started");
  const sentinel = closedAtEnd(t, new Redis(port, { enableReadyCheck: false }));
  await until(
    async () => String(await sentinel.call("SENTINEL", "MASTERS")).includes("flags,master,"),
    "Sentinel clients get the primary",
  );

  /** The port of a Sentinel whose clients meet this fault once. */
  const sentinelWith = async (fault: Fault | null): Promise<number> =>
    fault === null ? port : redirect(t, port, first.port, await breakAtWait(t, first.port, fault));
  return { primary, replica, sentinelWith };
}

/** A relay to Redis that withholds the first WAIT. Later connections work. */
function breakAtWait(t: TestContext, port: number, fault: Fault): Promise<number> {
  let isArmed = true;
  return listen(t, port, (client, server) => {
    server.pipe(client, { end: false });
    const forward = (chunk: Buffer): void => {
      const at = isArmed ? chunk.toString("latin1").search(/\*3\r\n\$4\r\nwait\r\n/i) : -1;
      if (at < 0) return void server.write(chunk);
      isArmed = false;
      client.off("data", forward);
      if (fault === "closes before the replies") server.unpipe(client).resume();
      if (fault !== "hangs") server.on("end", () => client.end());
      server.end(chunk.subarray(0, at));
    };
    client.on("data", forward);
  });
}

/** A relay to the Sentinel port that reports `to` as the primary's port. */
function redirect(t: TestContext, sentinelPort: number, from: number, to: number): Promise<number> {
  const bulk = (port: number): string => `$${String(port).length}\r\n${port}\r\n`;
  return listen(t, sentinelPort, (client, server) => {
    client.pipe(server);
    server.on("data", (chunk) => client.write(String(chunk).replaceAll(bulk(from), () => bulk(to))));
  });
}

async function listen(t: TestContext, port: number, relay: (client: Socket, server: Socket) => void) {
  const listener = createServer((client) => {
    const server = connect(port, "127.0.0.1").on("error", () => client.destroy());
    relay(
      client.on("close", () => server.destroy()),
      server,
    );
  });
  const ownPort = await freePort();
  await listenForTest(t, listener, ownPort);
  return ownPort;
}

function closedAtEnd(t: TestContext, redis: Redis): Redis {
  atEnd(t, () => redis.disconnect());
  return redis.on("error", () => undefined);
}
