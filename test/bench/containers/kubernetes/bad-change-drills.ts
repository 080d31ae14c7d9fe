/** Changes that must be refused, or must stop at the first pod. */
import assert from "node:assert/strict";

import { inLab } from "../lab.js";
import { callOnce } from "../plain-client.js";
import { eventually, helm, kubectl, writeSecret } from "./api.js";
import type { Pod } from "./api.js";
import { SWITCHOVER } from "./drill.js";
import type { Drill } from "./drill.js";
import { killRedis } from "./failure-drills.js";
import { untilHealthy, untilReplaced } from "./health.js";
import { CHART } from "./release.js";
import type { Release } from "./release.js";

export const BAD_CHANGE_DRILLS: readonly Drill[] = [
  {
    name: "mistyped-setting",
    title: "Mistyped setting forced, Redis killed twice",
    goal: SWITCHOVER,
    async run(release) {
      const [pods, revision] = [await release.pods(), await release.revision()];
      const typo = { redis: { config: "maxmemory-polcy allkeys-lru" } };
      await assert.rejects(upgrade(typo), /does not start[^]*maxmemory-polcy/);
      await assert.rejects(release.upgrade("coordinator.config.notifcations.x=y"), /did you mean/);
      await assert.rejects(release.upgrade("agent.config.agent.zome=a"), /did you mean/);
      assert.deepEqual(await release.pods(), pods);

      await upgrade(
        { ...typo, agent: { config: { agent: { labels: { drill: "delivered" } } } } },
        "--no-hooks",
      );
      const spared = await untilStalled(release, /maxmemory-polcy/);
      for (const { name } of spared)
        await eventually(() =>
          kubectl("exec", name, "--", "grep", "delivered", "/etc/clusterduck/clusterduck.yaml"),
        );
      for (let exits = 0; exits < 2; exits++) {
        const servers = (await release.pods("redis")).slice(0, -1);
        const former = await release.primary(servers);
        await killRedis(release, servers);
        await eventually(async () =>
          assert.equal((await fetch(`http://${former.ip}:8602/readyz`)).status, 200),
        );
        assert.notEqual((await release.primary(servers)).name, former.name);
      }
      await helm("rollback", "cache", revision);
    },
  },
  {
    name: "missing-file",
    title: "Missing file in both programs, Redis killed",
    goal: SWITCHOVER,
    async run(release) {
      const [pods, revision] = [await release.pods(), await release.revision()];
      const settings = { sentinel: { password_file: "/absent" } };
      const values = {
        agent: { config: { agent: settings } },
        coordinator: { config: { coordinator: settings } },
      };
      // An earlier drill may have edited the ConfigMap.
      await upgrade(values, "--force-conflicts", "--wait", "--timeout", "10m");
      await untilReplaced(release, pods);
      for (const { name } of pods)
        await eventually(async () => assert.match(await release.problems(), new RegExp(`${name}.*/absent`)));
      await assert.rejects(helm("test", "cache"), /\/absent/);

      const former = await release.primary();
      await killRedis(release);
      await eventually(async () =>
        assert.equal((await fetch(`http://${former.ip}:8602/readyz`)).status, 200),
      );
      assert.notEqual((await release.primary()).name, former.name);
      await helm("rollback", "cache", revision, "--wait", "--timeout", "10m");
    },
  },
  {
    name: "acl-file",
    title: "`aclfile` refused, users added",
    goal: SWITCHOVER,
    async run(release) {
      const [servers, revision] = [await release.pods("redis"), await release.revision()];
      const aclfile = "aclfile /acl/users.acl";
      await writeSecret("acl", {
        "users.acl": "user app on >app-password ~app:* +@all",
        "more.conf": aclfile,
      });
      const volumes = {
        extraVolumes: [{ name: "acl", secret: { secretName: "acl" } }],
        extraVolumeMounts: [{ name: "acl", mountPath: "/acl" }],
      };
      await assert.rejects(upgrade({ redis: { ...volumes, config: aclfile } }), /auth.acl.existingSecret/);
      // Neither the templates nor the hook can see into this file.
      await upgrade({ redis: { ...volumes, config: "include /acl/more.conf" } });
      await untilStalled(release, /ACL file/);
      await helm("rollback", "cache", revision);
      await untilHealthy(release);

      await release.upgrade("auth.acl.existingSecret=acl");
      await untilReplaced(release, servers);
      await untilHealthy(release);
      // A failover saves the users into redis.conf, and the server must still restart.
      await killRedis(release);
      await untilHealthy(release);
      const app = { ...release.target(), username: "app", password: "app-password" };
      assert.equal(await callOnce(app, "SET", "app:1", "a"), "OK");
      await assert.rejects(callOnce(app, "SET", "other", "a"), /NOPERM/);
      for (const { ip } of await release.pods("redis"))
        await assert.rejects(callOnce({ ...release.target(ip), password: "" }, "GET", "app:1"), /NOAUTH/);
    },
  },
  {
    name: "kubectl-scale",
    title: "`kubectl scale`, then `helm upgrade`",
    goal: SWITCHOVER,
    async run(release) {
      await kubectl("scale", "statefulset", "cache-redis", "--replicas", "4");
      await untilHealthy(release);
      await assert.rejects(release.upgrade("failoverPolicy.backups=5"), /conflict[^]*\.spec\.replicas/);
      await upgrade({ redis: { replicaCount: 3 }, failoverPolicy: { backups: 5 } }, "--force-conflicts");
      await untilHealthy(release);
      assert.equal((await release.pods("redis")).length, 3);
      await release.upgrade("failoverPolicy.backups=6");
    },
  },
];

function upgrade(values: object, ...flags: string[]): Promise<string> {
  return inLab(["helm", "upgrade", "cache", CHART, "--reuse-values", "-f", "-", ...flags], {
    input: JSON.stringify(values),
  });
}

/** Waits until the last server has failed to start for this reason, and returns the others. */
async function untilStalled(release: Release, reason: RegExp): Promise<readonly Pod[]> {
  await eventually(async () => assert.match(await kubectl("logs", "cache-redis-2", "--previous"), reason));
  return (await release.pods("redis")).slice(0, -1);
}
