/** The chart and `coordinator.kubernetes` on one real API server. The coordinators have only the chart's RBAC rules. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { parseAllDocuments } from "yaml";

import { systemClock } from "../../common/async/clock.js";
import { silentLogger } from "../../common/logging/logger.js";
import { KubernetesApi } from "../../modules/kubernetes/api-client.js";
import { POD_NAME_LABEL } from "../../modules/kubernetes/objects.js";
import { PrimaryService } from "../../modules/kubernetes/primary-service.js";
import { ReplicaService } from "../../modules/kubernetes/replica-service.js";
import { atEnd } from "../support/at-end.js";
import { eventually } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { aServer, aView } from "../support/failover-views.js";
import { followHint, problemAppears } from "../support/follow-hint.js";
import { startApiServer } from "../support/kube-api-server.js";
import { POD_IP, startRelease } from "../support/kubernetes-release.js";
import { needNamespace } from "../support/needs.js";
import { start } from "../support/readiness.js";
import { ScriptedState } from "../support/scripted-state.js";
import { until } from "../support/until.js";

const CORE = "/api/v1/namespaces/shop";
const SETS = "/apis/apps/v1/namespaces/shop/statefulsets";
const SLICES = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices";
const PRIMARY = `${CORE}/services/cache-primary`;
const REPLICAS = `${CORE}/services/cache-replicas`;
const SLICE = `${SLICES}/cache-replicas`;

test("Kubernetes", async (t) => {
  needNamespace();
  const kube = await startApiServer(t);
  await kube.helm("install");
  const account = await kube.issueToken();
  const get = (path) => kube.call("GET", path);
  const stage = {
    ...kube,
    account,
    get,
    selected: async () => (await get(PRIMARY)).spec.selector?.[POD_NAME_LABEL],
  };

  await testChart(t, stage);
  await testTasks(t, stage);
  await testRelease(t, stage);
});

async function testChart(t, { call, send, get, helm, account }) {
  await t.test("the pods are admitted under the restricted Pod Security level", async () => {
    const { items } = await get(SETS);
    assert.equal(items.length, 2);
    for (const {
      metadata,
      spec: { template, volumeClaimTemplates },
    } of items) {
      const claims = volumeClaimTemplates.map(({ metadata: { name } }) => ({
        name,
        persistentVolumeClaim: { claimName: name },
      }));
      const pod = {
        metadata: { name: metadata.name },
        spec: { ...template.spec, volumes: [...template.spec.volumes, ...claims] },
      };
      await call("POST", `${CORE}/pods?dryRun=All`, pod);
      pod.spec.containers[0].securityContext = {};
      assert.match((await send("POST", `${CORE}/pods?dryRun=All`, pod)).text, /violates PodSecurity/);
    }
  });

  await t.test("the service account has rights on its own objects only", async () => {
    const review = await call(
      "POST",
      "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews",
      { spec: { namespace: "shop" } },
      account.token,
    );
    const rights = review.status.resourceRules
      .filter(({ resources }) => !resources[0].startsWith("selfsubject"))
      .map(({ resources, resourceNames, verbs }) => `${resources} ${resourceNames}: ${verbs}`);
    assert.deepEqual(rights.sort(), [
      "endpointslices cache-replicas: get,create,patch,delete",
      "services cache-primary: get,patch",
      "services cache-replicas: get",
      "statefulsets/scale cache-redis,cache-coordinator: get",
    ]);
    const slice = {
      apiVersion: "discovery.k8s.io/v1",
      kind: "EndpointSlice",
      metadata: { name: "other" },
      addressType: "IPv4",
    };
    for (const [method, path, body] of [
      ["POST", SLICES, slice],
      ["PATCH", `${SLICES}/other?fieldManager=test`, slice],
      ["PATCH", `${CORE}/services/cache-ui`, {}],
      ["GET", `${CORE}/secrets/cache-auth`],
    ])
      assert.equal((await send(method, path, body, account.token)).status, 403, path);
  });

  await t.test("changes that would break the running release are refused", async () => {
    await assert.rejects(helm("upgrade", "--set", "auth.password=another"), /auth.password differs/);
    await assert.rejects(helm("upgrade", "--set", "clusterName=another"), /clusterName cannot change/);
    const secrets = parseAllDocuments(await helm("template"))
      .map((each) => each.toJS())
      .filter((each) => each?.kind === "Secret");
    assert.equal(secrets.length, 2);
    for (const secret of secrets)
      assert.match(
        (await send("PATCH", `${CORE}/secrets/${secret.metadata.name}`, secret)).text,
        /field is immutable/,
      );
  });
}

/** Single rounds of the leader's tasks, on scripted states. */
async function testTasks(t, { call, get, helm, selected, account }) {
  const api = new KubernetesApi(account, {}, systemClock);
  atEnd(t, () => api.close());
  const addrs = [0, 1, 2].map((ordinal) => `cache-redis-${ordinal}.test:6379`);
  const leader = ({
    term = 1,
    primary = 0,
    ip = "198.18.0.",
    isSilent = false,
    addressesOf = () => [],
    confirmLeadership = async () => {},
  } = {}) => {
    const { state } = new ScriptedState(`{cache: {type: redis, nodes: ${JSON.stringify(addrs)}}}`)
      .beginFailover("cache", null, addrs[primary])
      .endFailover();
    const servers = addrs.map((addr, at) =>
      aServer(
        addr,
        at === primary ? { role: "primary" } : { isLinkUp: true },
        isSilent ? { status: null } : { ip: `${ip}${at + 10}` },
      ),
    );
    const viewOf = async () => aView(servers, { mode: "manual" });
    const context = {
      api,
      replica: { state },
      viewOf,
      addressesOf,
      term,
      confirmLeadership,
      signal: AbortSignal.abort(),
      clock: systemClock,
      logger: silentLogger,
    };
    const run = (Task, service) => () =>
      new Task({ cluster: "cache", statefulSet: "cache-redis", service }, context).reconcile(t.signal);
    const tasks = [run(PrimaryService, "cache-primary"), run(ReplicaService, "cache-replicas")];
    return { tasks, reconcile: () => Promise.all(tasks.map((task) => task())) };
  };
  const routes = async () => [
    await selected(),
    ...(await get(SLICE)).endpoints.flatMap(({ addresses }) => addresses),
  ];
  const usual = ["cache-redis-0", "198.18.0.11", "198.18.0.12"];
  const snapshot = () => Promise.all([PRIMARY, SLICE].map(get));
  const recreate = async (path, metadata = {}, spec = {}) => {
    await call("DELETE", path);
    return call("POST", `${CORE}/services`, {
      metadata: { name: path.split("/").at(-1), ...metadata },
      spec: { ports: [{ name: "redis", port: 6379 }], ...spec },
    });
  };

  await t.test("the Services are set, and an idle leader writes nothing", async (t) => {
    await leader().reconcile();
    assert.deepEqual(await routes(), usual);
    assert.deepEqual((await get(SLICE)).ports, [{ name: "redis", protocol: "TCP", port: 6379 }]);

    const patch = t.mock.method(api, "patch");
    await leader().reconcile();
    assert.equal(patch.mock.callCount(), 0);
  });

  await t.test("helm upgrade keeps the routes and the Secrets", async () => {
    const secrets = () =>
      Promise.all(["auth", "trust"].map(async (name) => (await get(`${CORE}/secrets/cache-${name}`)).data));
    const before = await secrets();
    await helm("upgrade", "--set", "service.primary.annotations.team=shop");
    assert.equal((await get(PRIMARY)).metadata.annotations.team, "shop");
    assert.deepEqual([await routes(), await secrets()], [usual, before]);
  });

  await t.test("a former leader changes nothing, whether it stalls before or after its read", async () => {
    const deposed = leader({ primary: 1, confirmLeadership: () => Promise.reject(new Error("deposed")) });
    for (const task of deposed.tasks) await assert.rejects(task, /deposed/);
    let term = 1_000;
    const overtaken = leader({ primary: 1, confirmLeadership: () => leader({ term: term++ }).reconcile() });
    for (const task of overtaken.tasks) await assert.rejects(task, { status: 409 });
    assert.deepEqual(await routes(), usual);
  });

  await t.test(
    "a new leader without responses keeps the routes, and a lower term is not locked out",
    async () => {
      await leader({ term: 2_000, isSilent: true }).reconcile();
      assert.deepEqual(await routes(), usual);
      await leader({ term: 1, primary: 2 }).reconcile();
      assert.deepEqual(await routes(), ["cache-redis-2", "198.18.0.10", "198.18.0.11"]);
    },
  );

  await t.test("edited and recreated objects are repaired", async () => {
    await leader().reconcile();
    await call("PATCH", PRIMARY, { spec: { selector: { app: "other" } } });
    await call("PATCH", SLICE, { endpoints: [{ addresses: ["198.18.0.99"] }] });
    const { metadata } = await recreate(REPLICAS, { labels: { "app.kubernetes.io/instance": "cache" } });
    await leader().reconcile();
    assert.deepEqual(await routes(), usual);
    assert.deepEqual(Object.keys((await get(PRIMARY)).spec.selector), [POD_NAME_LABEL]);
    assert.equal((await get(SLICE)).metadata.ownerReferences[0].uid, metadata.uid);
  });

  await t.test("a Service of another release is left alone", async () => {
    for (const [metadata, spec] of [
      [{ annotations: { "clusterduck/stateful-set": "other-redis" } }],
      [{ labels: { "app.kubernetes.io/instance": "other" } }],
      [{}, { selector: { [POD_NAME_LABEL]: "cache-redis-redis-0" } }],
      [{}, { selector: { app: "web" } }],
    ]) {
      for (const path of [PRIMARY, REPLICAS]) await recreate(path, metadata, spec);
      const before = await snapshot();
      for (const task of leader({ primary: 1 }).tasks) await assert.rejects(task, /belongs to/);
      assert.deepEqual(await snapshot(), before);
    }
  });

  await t.test("an IPv6 Service gets IPv6 endpoints, and a mismatch is reported", async () => {
    await recreate(PRIMARY);
    await recreate(REPLICAS, {}, { ipFamilies: ["IPv6"] });
    await call("DELETE", SLICE);
    await leader({ ip: "2001:2::1:" }).reconcile();
    assert.deepEqual(await routes(), ["cache-redis-0", "2001:2::1:11", "2001:2::1:12"]);
    await assert.rejects(leader().reconcile, /uses IPv6, but .* responds at 198/);
  });

  await t.test(
    "a dual-stack pod is listed in the Service's family, with a reference to the pod",
    async () => {
      const reconcile = (...ips) => leader({ addressesOf: () => ips }).reconcile();
      await assert.rejects(reconcile("198.18.0.11", "2001:2::a", "2001:2::b"), /responds at 198.18.0.11/);
      await assert.rejects(reconcile("198.18.0.11", "2001:2::a"), /responds at 198.18.0.12/);
      const targetRef = { kind: "Pod", namespace: "shop", name: "cache-redis-1" };
      assert.deepEqual((await get(SLICE)).endpoints, [
        { addresses: ["2001:2::a"], conditions: { ready: true }, targetRef },
      ]);
    },
  );
  for (const path of [PRIMARY, REPLICAS]) await recreate(path);
  await call("DELETE", SLICE);
}

async function testRelease(t, { call, get, helm, selected, signal, account, issueToken }) {
  const { coordinators, pods } = await startRelease(t, account);
  const [first] = coordinators;
  const untilRouted = async (primary, replicas) => {
    const wanted = [
      `cache-redis-${primary}`,
      replicas.map((at) => pods[at].addr).sort(),
      replicas.map(() => POD_IP),
    ];
    let found;
    await until(
      async () => {
        const slice = await get(SLICE).catch(() => null);
        const listed = JSON.parse(slice?.metadata.annotations["clusterduck/replicas"] ?? "[]");
        found = [
          await selected(),
          listed.map(({ addr }) => addr),
          slice?.endpoints?.flatMap(({ addresses }) => addresses),
        ];
        return isDeepStrictEqual(found, wanted);
      },
      () => `${JSON.stringify(found)} becomes ${JSON.stringify(wanted)}`,
    );
  };
  const status = async (coordinator = first) =>
    JSON.parse((await coordinator.duckctl("status", "--stale", "-o", "json")).out || "{}");
  const untilHealthy = (nodes) =>
    eventually("no problems", async () => {
      const { headline, problems } = await status();
      return problems?.length === 0 && headline.includes(`${nodes} nodes are healthy`);
    });
  const scale = (name, replicas) => call("PATCH", `${SETS}/cache-${name}/scale`, { spec: { replicas } });

  await t.test(
    "real coordinators set the Services, and restore a deleted slice with a new token",
    async () => {
      await untilRouted(0, [1, 2]);
      await call("DELETE", `${CORE}/serviceaccounts/cache-coordinator`);
      await call("POST", `${CORE}/serviceaccounts`, { metadata: { name: "cache-coordinator" } });
      await issueToken();
      await call("DELETE", SLICE);
      await untilRouted(0, [1, 2]);
      await untilHealthy(3);
    },
  );

  await t.test("a deleted RoleBinding is reported until helm upgrade restores it", async () => {
    const bindings = "/apis/rbac.authorization.k8s.io/v1/namespaces/shop/rolebindings";
    await call("DELETE", bindings);
    await call("DELETE", SLICE);

    const { hint } = await problemAppears(first, /forbidden/i);
    assert.match(hint, /RoleBinding, for example with helm upgrade/);
    await helm("upgrade");

    await untilRouted(0, [1, 2]);
    await untilHealthy(3);
  });

  await t.test(
    "while the API server hangs, a switchover works and is reported; the next leader catches up",
    async (t) => {
      signal("SIGSTOP");
      t.after(() => signal("SIGCONT"));
      await succeed(first, "nodes", "promote", "cache", pods[1].addr);
      for (const coordinator of coordinators) {
        await eventually(
          "the headline",
          async () =>
            (await status(coordinator)).headline?.startsWith(
              `Service cache-primary routes to ${pods[0].addr}, which is not the primary`,
            ) === true,
        );
        await until(
          async () =>
            (await coordinator.metrics()).includes('clusterduck_kubernetes_problems{level="error"} 1'),
          "the metric",
        );
      }
      assert.match((await first.duckctl("status")).out, /kubectl get --raw/);
      const [stray, current] = [pods[0].connect(), pods[1].connect()];
      await assert.rejects(stray.set("key", "stray"), /READONLY/);
      await succeed(
        first,
        "coordinators",
        "transfer-leader",
        `cache-coordinator-${(await status()).leaderId.endsWith("2") ? 1 : 2}`,
      );

      signal("SIGCONT");

      await untilRouted(1, [0, 2]);
      await until(() => stray.status === "end", "the client of the former primary is disconnected");
      assert.equal(await current.set("key", "current"), "OK");
      await untilHealthy(3);
    },
  );

  await t.test("a primary that is not a pod is reported until a pod is promoted", async (t) => {
    const outsider = await start(t, { replicaof: pods[1].addr.replace(":", " ") });
    await succeed(first, "nodes", "add", "cache", outsider.addr);
    await eventually(
      "the switchover",
      async () => (await first.duckctl("nodes", "promote", "cache", outsider.addr)).code === 0,
    );

    await followHint(first, /is not a pod of StatefulSet/, { fill: { ADDR: pods[1].addr } });

    await succeed(first, "nodes", "remove", "cache", outsider.addr, "--yes");
    await untilRouted(1, [0, 2]);
  });

  await t.test("a server is removed after a scale-down, and returns with its volume", async () => {
    await scale("redis", 2);
    await pods[2].stop();
    await untilRouted(1, [0]);
    await untilHealthy(2);
    assert.doesNotMatch(await succeed(first, "agents", "list"), /cache-redis-2/);
    await pods[1].connect().set("key", "newer");

    await scale("redis", 3);
    await pods[2].start();
    await untilRouted(1, [0, 2]);
    assert.equal(await pods[2].connect().get("key"), "newer");
  });

  await t.test("a stopping primary passes over a pod that the same scale-down deletes", async () => {
    await pods[2].connect().config("SET", "replica-priority", "1");
    await untilHealthy(3);

    await scale("redis", 1);
    assert.equal(await pods[1].preStop(), 0);

    assert.equal(await pods[0].connect().set("key", "stays"), "OK");
    await scale("redis", 3);
    await untilRouted(0, [1, 2]);
  });

  await t.test("a primary can stop while the API server hangs", async (t) => {
    signal("SIGSTOP");
    t.after(() => signal("SIGCONT"));

    assert.equal(await pods[0].preStop(), 0);

    assert.equal(await pods[2].connect().set("key", "moved"), "OK");
    signal("SIGCONT");
    await untilRouted(2, [0, 1]);
  });

  await t.test("scaling the coordinators from three to one keeps the quorum", async () => {
    await scale("coordinator", 1);
    assert.deepEqual(await Promise.all(coordinators.slice(1).map(({ stop }) => stop())), [0, 0]);

    await eventually("one coordinator", async () => (await status()).coordinators?.length === 1);
    await succeed(first, "nodes", "promote", "cache", pods[0].addr);
    await untilRouted(0, [1, 2]);
  });
}
