/** Changes of a real etcd's authentication while it is in use. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe } from "node:test";
import type { TestContext } from "node:test";
import { atEnd } from "../../../../test/support/at-end.js";
import { createAuthority } from "../../../../test/support/certificates.js";
import { temporaryFolder } from "../../../../test/support/coordinator-program.js";
import { longTest } from "../../../../test/support/effort.js";
import { openClient, openLog, startEtcd } from "../../../../test/support/etcd-fixture.js";
import { until } from "../../../../test/support/until.js";
import type { EtcdClient } from "./client.js";
import { EtcdKeys } from "../keys.js";
import { put } from "./operations.js";

const keys = new EtcdKeys("/clusterduck");

function jwtFlags(t: TestContext, ttl = "1h"): readonly string[] {
  const file = join(temporaryFolder(t), "jwt.key");
  writeFileSync(file, "only-for-this-test");
  return ["--auth-token", `jwt,priv-key=${file},sign-method=HS256,ttl=${ttl}`];
}

async function firstEvents(client: EtcdClient): Promise<number> {
  for await (const events of client.watch(
    keys.tier,
    1n,
    { includeDeletes: true },
    new AbortController().signal,
  ))
    return events.length;
  return 0;
}

describe("etcd authentication", { concurrency: true }, () => {
  for (const kind of ["simple", "jwt"]) {
    longTest(
      `calls, watches and keep-alives continue through every change, with ${kind} tokens`,
      async (t) => {
        const { admin, addUser, grant, revoke, restart } = await startEtcd(t, {
          flags: kind === "jwt" ? jwtFlags(t) : [],
        });
        const config = await addUser();
        // Separate clients, so that each kind of request is the first to meet the change.
        const [writer, watcher, holder] = [
          openClient(t, config),
          openClient(t, config),
          openClient(t, config),
        ];
        const lease = await holder.grantLease(600);
        const write = () => writer.transact({ success: [put(keys.presence("c1"), "", lease.id)] });
        const changes: Record<string, () => Promise<unknown>> = {
          "not enabled yet": async () => undefined,
          enabled: () => admin("auth/enable"),
          "user added": () => admin("auth/user/add", { name: "other", password: "other" }),
          "role added": () => admin("auth/role/add", { name: "other" }),
          "password changed": async () => {
            await admin("auth/user/changepw", { name: "duck", password: "second" });
            writeFileSync(config.user.passwordFile, "second\n");
          },
          "permission revoked and granted": async () => {
            await revoke();
            await assert.rejects(write(), {
              code: "PERMISSION_DENIED",
              hint: /user "duck".* \/clusterduck\/`/,
            });
            await grant();
          },
          disabled: () => admin("auth/disable"),
          "enabled again": () => admin("auth/enable"),
          restarted: () => restart(),
        };

        for (const [name, change] of Object.entries(changes)) {
          await change();

          assert.ok((await write()).succeeded, name);
          assert.ok((await holder.keepAlive(lease.id, 10_000)) > 0, name);
          // The log restarts a watch that etcd has canceled.
          assert.ok((await firstEvents(watcher).catch(() => firstEvents(watcher))) > 0, name);
        }
      },
    );
  }

  longTest("an expired token is replaced without a failed call", async (t) => {
    const { admin, addUser, config } = await startEtcd(t, { flags: jwtFlags(t, "2s") });
    const client = openClient(t, await addUser());
    await admin("auth/enable");
    const logins = async (): Promise<number> => {
      const metrics = await (await fetch(`http://${config.endpoints[0]}/metrics`)).text();
      return Number(/^grpc_server_started_total\{grpc_method="Authenticate".* (\d+)$/m.exec(metrics)?.[1]);
    };
    const before = await logins();

    await until(async () => {
      await client.range(keys.tier);
      return (await logins()) >= before + 2;
    }, "a second login");
  });

  longTest("a client certificate names the user, unless a user is configured", async (t) => {
    const authority = createAuthority();
    atEnd(t, () => authority.remove());
    const { etcd, admin, addUser } = await startEtcd(t, { authority });
    const secure = () => {
      const { certFile: cert, keyFile: key } = authority.issue(["DNS:clusterduck"]);
      return { endpoints: [etcd.secureEndpoint], tls: { ca: authority.ca, own: { cert, key } } };
    };
    // The common names are leaf2 and leaf3.
    const config = await addUser("leaf2");
    const named = openClient(t, { ...config, ...secure(), user: null });
    const unknownUser = { ...config, ...secure() };
    const withPassword = openClient(t, unknownUser);
    await withPassword.range(keys.tier);

    await admin("auth/enable");
    await admin("auth/role/add", { name: "other" });

    for (const client of [named, withPassword])
      assert.ok((await client.transact({ success: [put(keys.leader, "c1")] })).succeeded);
    assert.match(await named.metrics(), /^etcd_server_quota_backend_bytes /m);
    await assert.rejects(openClient(t, { ...unknownUser, user: null }).range(keys.tier), {
      code: "PERMISSION_DENIED",
      hint: /named in the client certificate/,
    });
    await assert.rejects(
      openClient(t, { ...unknownUser, tls: { ...unknownUser.tls, ca: null } }).range(keys.tier),
      {
        hint: /coordinator\.store\.etcd\.tls\.ca/,
      },
    );
  });

  for (const cause of ["password", "permission"]) {
    longTest(`an idle coordinator reports a wrong ${cause}, and recovers when it is fixed`, async (t) => {
      const { admin, addUser, grant, revoke } = await startEtcd(t, { flags: jwtFlags(t) });
      const config = await addUser();
      await admin("auth/enable");
      const log = await openLog(t, config, "c1", { leaseTtlMs: 2_000, timeoutMs: 1_000 });
      const expected =
        cause === "password"
          ? {
              message: /rejects changes: etcdserver: authentication failed/,
              hint: /password" contains its password/,
            }
          : { message: /rejects changes: etcdserver: permission denied/, hint: /grant-permission/ };

      await (cause === "password"
        ? admin("auth/user/changepw", { name: "duck", password: "second" })
        : revoke());

      await until(() => expected.message.test(log.status().trouble?.message ?? ""), "the report");
      assert.match(log.status().trouble?.hint ?? "", expected.hint);
      await assert.rejects(log.propose(Buffer.from("refused")), expected);
      if (cause === "password") writeFileSync(config.user.passwordFile, "second\n");
      else await grant();
      await until(() => log.leadership().isLeader, "leadership");
      assert.equal(log.status().trouble, undefined);
      assert.equal(log.status().commitIndex, 0);
    });
  }
});
