/** Each kind of proxy routes one port to the primary and one to a replica, across a switchover. */
import assert from "node:assert/strict";
import { Redis } from "ioredis";

import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { quickIf } from "../support/effort.js";
import { freePorts } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { startRedis } from "../support/redis-server.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

for (const kind of ["haproxy", "nginx", "envoy"] as const) {
  quickIf(kind === "haproxy")(
    `${kind}: writes go to the primary and reads to a replica, before and after a switchover`,
    async (t) => {
      const first = await startRedis();
      atEnd(t, () => first.stop());
      const second = await startRedis({ config: { replicaof: `127.0.0.1 ${first.port}` } });
      atEnd(t, () => second.stop());
      const [writes = 0, reads = 0] = await freePorts(2);
      needProgram(kind);
      const { balancer, file, start } = SERVED_PROXIES[kind];
      const tier = await startTestTier({
        yaml: `
clusters:
  cache:
    type: redis
    failover: manual
    nodes: ["${first.addr}", "${second.addr}"]
    health_checks: [{type: info, require_role: primary, every: 200ms, timeout: 5s}]
balancers:
  edge:
    ${[balancer, file]
      .filter((part) => part !== "")
      .join(", ")
      .replaceAll(/(^|, )(?=\w+: )/g, "\n    ")}
    clusters: [cache]
    frontends:
      cache: {bind: "127.0.0.1:${writes}", role: primary}
      reads: {bind: "127.0.0.1:${reads}", cluster: cache, role: replica}
`,
      });
      atEnd(t, () => tier.stop());
      await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");
      if (kind !== "envoy") await tier.eventually(["balancers", "list"], ({ out }) => / failed /.test(out));
      const proxy = await start(tier);
      atEnd(t, () => proxy.stop());
      await succeed(tier, "wait", "balancers", "--timeout", "1m");
      const roleAt = async (port: number): Promise<unknown> => {
        const client = new Redis(port, "127.0.0.1", { maxRetriesPerRequest: 0, retryStrategy: () => null });
        client.on("error", () => undefined);
        try {
          return [(await client.role())[0], await client.config("GET", "port")].flat().join(" ");
        } catch {
          return "nobody";
        } finally {
          client.disconnect();
        }
      };
      const untilRouted = (primary: number, replica: number) =>
        until(
          async () =>
            (await roleAt(writes)) === `master port ${primary}` &&
            (await roleAt(reads)) === `slave port ${replica}`,
          `writes at ${primary} and reads at ${replica}`,
        );
      await untilRouted(first.port, second.port);

      await succeed(tier, "nodes", "promote", "cache", second.addr);

      await untilRouted(second.port, first.port);
      await first.kill("SIGKILL");
      await until(
        async () => (await roleAt(reads)) === `master port ${second.port}`,
        "reads go on at the primary",
      );
      assert.equal(await roleAt(writes), `master port ${second.port}`);
    },
  );
}
