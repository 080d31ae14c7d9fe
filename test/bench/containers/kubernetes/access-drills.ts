/** Installations with a changed password, with none, and with TLS. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:tls";

import { createAuthority } from "../../../support/certificates.js";
import { callOnce } from "../plain-client.js";
import type { RedisTarget } from "../plain-client.js";
import { eventually, helm, kubectl, writeSecret } from "./api.js";
import { SWITCHOVER } from "./drill.js";
import type { Drill } from "./drill.js";
import { killRedis } from "./failure-drills.js";
import { untilHealthy, untilReplaced } from "./health.js";
import { install, opened } from "./install-drills.js";
import { CHART, Release } from "./release.js";

export const ACCESS_DRILLS: readonly Drill[] = [
  {
    name: "old-password",
    title: "Return to the old password, Redis killed",
    goal: SWITCHOVER,
    async install() {
      const first = await install();
      await writeSecret("cache-auth-2", { password: "new", both: `new\n${first.target().password}` });
      await replaceAll(first, "auth.existingSecret=cache-auth-2", "auth.existingSecretPasswordListKey=both");
      return opened(Release.open("cache", ["cache-auth-2", "cache-trust"]));
    },
    async run(release) {
      await replaceAll(release, "auth.existingSecretPasswordListKey=");
      const [pods, revision] = [await release.pods(), await release.revision()];
      await assert.rejects(
        helm("upgrade", "cache", CHART, "--set", "failoverPolicy.backups=5"),
        /Set auth.existingSecret to cache-auth-2/,
      );
      await assert.rejects(helm("rollback", "cache", "1"), /cannot log in[^]*WRONGPASS/);
      await helm("rollback", "cache", revision);
      await release.upgrade();
      assert.deepEqual(await release.pods(), pods);
      await killRedis(release);
      await untilHealthy(release);

      // An operator who overrides the refusal must be told, and must be able to return.
      const coordinators = await release.pods("coordinator");
      await helm("rollback", "cache", "1", "--no-hooks");
      await untilReplaced(release, coordinators);
      await eventually(() =>
        assert.rejects(release.duckctl("status", "--check"), /WRONGPASS[^]*exit code 5/),
      );
      await assert.rejects(helm("test", "cache"), /WRONGPASS/);
      await helm("rollback", "cache", revision);
      await untilHealthy(release);
      await helm("test", "cache");
      await killRedis(release);
    },
  },
  {
    name: "no-password",
    title: "No password, OpenShift's IDs, Redis killed",
    goal: SWITCHOVER,
    async install() {
      const ids = { runAsUser: 1_000_680_000, runAsGroup: 0, fsGroup: 1_000_680_000 };
      await helm(
        "install",
        "cache",
        CHART,
        "--set",
        "auth.enabled=false,metrics.enabled=true",
        "--set-json",
        `podSecurityContext=${JSON.stringify(ids)}`,
      );
      return opened(Release.open("cache", ["cache-trust"]));
    },
    async run(release) {
      await killRedis(release);
      await untilHealthy(release);
      await checkTools(release);
    },
  },
  tlsDrill(),
];

/** The renewal also changes the CA, so that a program that kept any old file could not connect. */
function tlsDrill(): Drill {
  let old: Certificate;
  let renewed: Certificate;
  const store = ({ cert, key }: Certificate, ca: string): Promise<void> =>
    writeSecret("certificate", { "tls.crt": cert, "tls.key": key, "ca.crt": ca });
  return {
    name: "tls",
    title: "TLS: Redis killed before and after a renewal",
    goal: SWITCHOVER,
    async install() {
      [old, renewed] = [issue(), issue()];
      await store(old, old.ca + renewed.ca);
      const values =
        "tls.enabled=true,tls.authClients=true,tls.existingSecret=certificate,metrics.enabled=true";
      await helm("install", "cache", CHART, "--set", values);
      return opened(
        Release.open("cache", undefined, {
          ...renewed,
          ca: [old.ca, renewed.ca],
          servername: "cache-primary",
        }),
      );
    },
    async run(release) {
      const { tls, ...plain } = release.target();
      await assert.rejects(callOnce(plain, "PING"));
      await killRedis(release);
      await untilHealthy(release);

      const [pods, servers] = [await release.pods(), await release.pods("redis")];
      await store(renewed, old.ca + renewed.ca);
      for (const target of [
        ...servers.map(({ ip }) => release.target(ip)),
        ...pods.map(({ ip }) => release.target(ip, 26379)),
      ])
        await eventually(async () =>
          assert.equal(await servedSerial(target), new X509Certificate(renewed.cert).serialNumber),
        );
      await store(renewed, renewed.ca);
      for (const { ip } of servers) {
        const oldClient = { ...release.target(ip), tls: { ...tls, cert: old.cert, key: old.key } };
        await eventually(() => assert.rejects(callOnce(oldClient, "PING")));
      }
      assert.deepEqual(await release.pods(), pods, "The renewal restarted a pod, or made it unready");

      await killRedis(release);
      await untilHealthy(release);
      const primary = await release.primary();
      await kubectl("delete", "pod", primary.name);
      await untilReplaced(release, [primary]);
      await untilHealthy(release);
      await checkTools(release);
      await writeSecret("stale", { "tls.crt": old.cert, "tls.key": old.key, "ca.crt": old.ca });
      await assert.rejects(release.upgrade("tls.existingSecret=stale"), /cannot log in/);
    },
  };
}

type Certificate = { readonly ca: string; readonly cert: string; readonly key: string };

function issue(): Certificate {
  const authority = createAuthority();
  const { cert, key } = authority.issue(["DNS:*.cache-redis.default.svc.cluster.local", "DNS:cache-primary"]);
  authority.remove();
  return { ca: authority.ca, cert, key };
}

async function servedSerial({ host, port, tls }: RedisTarget): Promise<string> {
  const socket = connect({ host, port, ...tls });
  try {
    await once(socket, "secureConnect");
    return socket.getPeerCertificate().serialNumber;
  } finally {
    socket.destroy();
  }
}

/** The exporter and both hooks log in to Redis too. */
async function checkTools(release: Release): Promise<void> {
  for (const { ip } of await release.pods("redis"))
    assert.match(await (await fetch(`http://${ip}:9121/metrics`)).text(), /^redis_up 1$/m);
  await release.upgrade();
  await helm("test", "cache", "--logs");
}

async function replaceAll(release: Release, ...values: string[]): Promise<void> {
  const pods = await release.pods();
  await release.upgrade(...values);
  await untilReplaced(release, pods);
  await untilHealthy(release);
}
