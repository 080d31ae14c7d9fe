/** Delivery of committed decisions to a real HAProxy: traffic leaves a dead node, and the result is recorded. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { test, type TestContext } from "node:test";

import { childrenOf } from "../../agent/appliers/file/health/process-table.js";
import { reloadByMaster } from "../../agent/appliers/haproxy/master-reload.js";
import { createAppliers } from "../../agent/appliers/registry.js";
import { systemClock } from "../../common/async/clock.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { createLogger } from "../../common/logging/logger.js";
import { Delivery } from "../../coordinator/deliver/delivery.js";
import type { NodeState } from "../../common/model/node.js";
import { longTest } from "../support/effort.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { fakeReplica, nodeRecord, type FakeReplica } from "../support/fake-replica.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy, type HaproxyServer } from "../support/haproxy.js";
import { NO_ENVOYS } from "../support/delivery-fixtures.js";
import { haproxyConfig, proxyTarget } from "../support/haproxy-views.js";
import { needProgram } from "../support/needs.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

test("ten decisions in a row reach HAProxy without a reload", async (t) => {
  const webs = await Promise.all([startWebServer(), startWebServer()]);
  atEnd(t, () => Promise.all(webs.map((web) => web.stop())));
  const [first, second] = webs;
  const { replica, delivery } = await deliver(t, {}, [first.addr, second.addr]);

  for (let round = 0; round < 10; round++) {
    await change(replica, delivery, first.addr, round % 2 === 0 ? "down" : "healthy");
    assert.equal(delivery.balancers()[0]?.proxies[0]?.method, "runtime");
  }
});

for (const isReloaded of [false, true])
  longTest(
    `a TCP client is disconnected when its node is marked down${isReloaded ? ", even from an old worker after a reload" : ""}`,
    async (t) => {
      const sockets = new Set<Socket>();
      const server = createServer((socket) => {
        sockets.add(socket);
        socket.on("error", () => undefined);
        socket.write("hello");
      });
      server.listen(0, "127.0.0.1");
      await once(server, "listening");
      atEnd(t, () => {
        for (const socket of sockets) socket.destroy();
        server.close();
      });
      const { port } = server.address() as { port: number };
      const addr = `127.0.0.1:${port}`;
      const { replica, delivery, haproxy, port: front } = await deliver(t, { protocol: "tcp" }, [addr]);
      const client = connect(front, "127.0.0.1");
      await once(client, "data");
      if (isReloaded) {
        const outcome = await reloadByMaster(haproxy.masterSocket, {
          clock: systemClock,
          signal: AbortSignal.timeout(10_000),
          worker: async () => null,
          settleMs: 0,
        });
        assert.equal(outcome.kind, "reloaded");
      }

      const closed = once(client, "close", { signal: AbortSignal.timeout(10_000) });
      await change(replica, delivery, addr, "down");
      await closed;
    },
  );

longTest("a manual edit of the file is recorded as drift and reverted", async (t) => {
  const web = await startWebServer();
  atEnd(t, () => web.stop());
  const { replica, delivery, path } = await deliver(t, {}, [web.addr], 20);
  const original = await readFile(path, "utf8");

  await writeFile(path, original.replace("retries 3", "retries 4"));
  await until(
    () =>
      replica.proposed.some(
        (each) => each.type === "recordDelivery" && each.delivery.error.includes("differs"),
      ),
    "the drift is recorded",
  );
  await becomes(delivery, "converged");

  assert.equal(await readFile(path, "utf8"), original);
});

longTest("a hung HAProxy worker is replaced, and no request waits for it afterwards", async (t) => {
  const web = await startWebServer();
  atEnd(t, () => web.stop());
  const { haproxy, port } = await deliver(t, {}, [web.addr], 100);
  const [frozen = 0] = await childrenOf(haproxy.pid);

  process.kill(frozen, "SIGSTOP");
  await until(async () => !(await childrenOf(haproxy.pid)).includes(frozen), "it could end");

  const requests = Array.from({ length: 40 }, () =>
    fetch(`http://127.0.0.1:${port}/`, {
      headers: { connection: "close" },
      signal: AbortSignal.timeout(10_000),
    }),
  );
  const answers = await Promise.all(requests);
  assert.deepEqual(new Set(answers.map(({ status }) => status)), new Set([200]));
});

async function deliver(
  t: TestContext,
  changes: Partial<BalancerConfig>,
  addrs: readonly string[],
  observeEveryMs = 60_000,
): Promise<{
  replica: FakeReplica;
  delivery: Delivery;
  haproxy: HaproxyServer;
  port: number;
  path: string;
}> {
  needProgram("haproxy");
  const dir = await temporaryFolder(t, "duck-hd-");
  const port = await freePort();
  const path = join(dir, "haproxy.cfg");
  const masterSocket = join(dir, "m.sock");
  const target = proxyTarget({ path, reload: { kind: "master", socket: masterSocket } });
  const frontends = { web: { bind: [`127.0.0.1:${port}`], options: [] } };
  const replica = fakeReplica(
    [haproxyConfig({ target, frontends, ...changes })],
    addrs.map((addr) => nodeRecord("web", addr)),
  );
  const delivery = new Delivery({
    coordinatorId: "c1",
    envoys: NO_ENVOYS,
    replica,
    fleet: { sessions: () => [], apply: () => false, listen: () => () => undefined },
    log: {
      leadership: () => ({ leaderId: "c1", term: 1, isLeader: true }),
      onLeadership: () => () => undefined,
    },
    clock: systemClock,
    logger: createLogger({ program: "test", write: () => undefined }),
    createApplier: createAppliers({ stateDir: join(dir, "state"), clock: systemClock }),
    observeEveryMs,
  });
  atEnd(t, () => delivery.close());
  // The first delivery writes the file but fails, because HAProxy is not running yet. The retry succeeds.
  await becomes(delivery, "failed");
  const haproxy = await startHaproxy({ files: [path], masterSocket });
  atEnd(t, () => haproxy.stop());
  await becomes(delivery, "converged");
  return { replica, delivery, haproxy, port, path };
}

async function change(
  replica: FakeReplica,
  delivery: Delivery,
  addr: string,
  state: NodeState,
): Promise<void> {
  replica.nodes.set(`web/${addr}`, nodeRecord("web", addr, { state }));
  const node = { cluster: "web", addr };
  replica.entry({
    type: "cut",
    transitions: [
      { node, epoch: 1, from: "unknown", to: state, cause: "test", isConclusive: true, ballots: [] },
    ],
  });
  await becomes(delivery, "converged");
}

async function becomes(delivery: Delivery, state: string): Promise<void> {
  await until(() => delivery.balancers()[0]?.proxies[0]?.state === state, `the proxy is ${state}`);
}
