/** The problems of `coordinator.kubernetes`, followed to their end on a real API server. The Redis servers are scripted. */
import assert from "node:assert/strict";
import { once } from "node:events";
import fs, { rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { syncBuiltinESMExports } from "node:module";
import { text } from "node:stream/consumers";
import { test } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import { silentLogger } from "../../common/logging/logger.js";
import { startKubernetes } from "../../modules/kubernetes/controller.js";
import { POD_NAME_LABEL } from "../../modules/kubernetes/objects.js";
import { kubernetesConditions } from "../../coordinator/state/tier/conditions.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { aServer, aView } from "../support/failover-views.js";
import { runHint } from "../support/follow-hint.js";
import { inProcess } from "../support/in-process-member.js";
import { startApiServer } from "../support/kube-api-server.js";
import { needNamespace } from "../support/needs.js";
import { ScriptedState } from "../support/scripted-state.js";
import { until } from "../support/until.js";

const POD_MOUNT = "/var/run/secrets/kubernetes.io/serviceaccount";
const CORE = "/api/v1/namespaces/shop";
const ADMISSION = "/apis/admissionregistration.k8s.io/v1";
const SLICES = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices";
const SCALE = "/apis/apps/v1/namespaces/shop/statefulsets/cache-redis/scale";
const [PRIMARY, REPLICAS] = [`${CORE}/services/cache-primary`, `${CORE}/services/cache-replicas`];
const SLICE = `${SLICES}/cache-replicas`;
const ADDRS = [0, 1, 2].map((ordinal) => `cache-redis-${ordinal}.test:6379`);
const CLUSTERS = `{cache: {type: redis, nodes: ${JSON.stringify(ADDRS)}}}`;
const SERVICE_UPDATES = {
  apiGroups: [""],
  apiVersions: ["v1"],
  operations: ["UPDATE"],
  resources: ["services"],
};

/** Polls and reports come ten times sooner. Requests keep their timeouts. */
const fastClock = {
  ...systemClock,
  monotonicMs: () => 10 * systemClock.monotonicMs(),
  sleep: (durationMs, signal) => systemClock.sleep(durationMs / 10, signal),
  after: (durationMs, callback) => systemClock.after(durationMs / 10, callback),
};

test("Kubernetes hints", async (t) => {
  needNamespace();
  const kube = await startApiServer(t);
  const { call, helm, issueToken } = kube;
  await helm("install");
  const recreate = async (path, spec = {}) => {
    await call("DELETE", path);
    await call("POST", `${CORE}/services`, {
      metadata: { name: path.split("/").at(-1), labels: { "app.kubernetes.io/instance": "cache" } },
      spec: { ports: [{ name: "redis", port: 6379 }], ...spec },
    });
  };
  /** Runs the kubectl command of a hint as the request that it sends. */
  const kubectl = async (hint) => {
    const [, raw] = /kubectl get --raw (\/\w+)/.exec(hint) ?? [];
    if (raw !== undefined) return assert.equal((await kube.send("GET", raw)).text, "ok");
    const [, namespace, name, key, value] =
      /kubectl annotate --overwrite -n (\S+) service (\S+) (\S+)=(\S+)$/.exec(hint) ??
      /kubectl delete -n (\S+) endpointslice (\S+)$/.exec(hint) ??
      assert.fail(hint);
    if (key === undefined) return call("DELETE", `${SLICES.replace("shop", namespace)}/${name}`);
    const annotations = { [key]: value };
    return call("PATCH", `/api/v1/namespaces/${namespace}/services/${name}`, { metadata: { annotations } });
  };
  /** A case starts with a working leader, and must end without problems and with the Services set. */
  const hintCase = (name, body) =>
    t.test(name, async (t) => {
      const leader = await startLeader(t, kube);
      await leader.untilHealthy();
      await body(leader, t);
      await leader.untilHealthy();
    });

  await hintCase("401: the ServiceAccount is missing, and then recreated", async (leader) => {
    // A token that the API server has not cached yet.
    const { tokenFile } = await issueToken();
    const unused = await call("POST", `${CORE}/serviceaccounts/cache-coordinator/token`, {
      spec: { expirationSeconds: 600 },
    });
    await call("DELETE", `${CORE}/serviceaccounts/cache-coordinator`);
    writeFileSync(tokenFile, unused.status.token);
    await leader.shows(/returned 401/, /ServiceAccount exists.*restart their pods/);
    await helm("upgrade");
    await issueToken();
    leader.restart();
  });

  await hintCase("a token file is rejected, empty or missing", async (leader) => {
    const { tokenFile } = await issueToken();
    writeFileSync(tokenFile, "expired");
    await leader.shows(/returned 401/, /replace the token in coordinator\.kubernetes\.token_file/);
    writeFileSync(tokenFile, "");
    await leader.shows(/token is empty/, /correct coordinator\.kubernetes\.token_file/);
    await issueToken();
    await leader.untilHealthy();
    rmSync(tokenFile);
    await leader.shows(/Cannot read .*token/, /automountServiceAccountToken: true/);
    await issueToken();
  });

  await hintCase("the namespace file is missing", async (leader, t) => {
    // Redirects the pod's mount to an empty folder, because the test may itself run in a pod.
    const [mount, { readFileSync }] = [await temporaryFolder(t), fs];
    const reading = t.mock.method(fs, "readFileSync", (path, ...rest) =>
      readFileSync(typeof path === "string" ? path.replace(POD_MOUNT, mount) : path, ...rest),
    );
    syncBuiltinESMExports();
    atEnd(t, () => (reading.mock.restore(), syncBuiltinESMExports()));
    const shows = () =>
      leader.shows(/Cannot read .*\/namespace: ENOENT/, /automountServiceAccountToken: true.* or correct/);

    leader.restart({ namespace: null });
    const [, key] = /coordinator\.kubernetes\.(\w+)$/.exec((await shows()).hint);
    leader.restart({ namespace: null, [key]: "shop" });
    await leader.untilHealthy();

    leader.restart({ namespace: null });
    await shows();
    writeFileSync(`${mount}/namespace`, "shop");
  });

  await hintCase("a setting is wrong", async (leader, t) => {
    const other = await startServer(t, (_request, response) => response.end("<html>"));
    for (const [settings, message, hint] of [
      [{ server: null }, /KUBERNETES_SERVICE_HOST is not set/, /set coordinator\.kubernetes\.server/],
      [other, /did not return a Kubernetes object/, /coordinator\.kubernetes\.server/],
      [{ caFile: other.caFile }, /Cannot reach .*certificate/, /coordinator\.kubernetes\.ca_file/],
      [{ caFile: `${other.caFile}.gone` }, /Cannot read .*gone/, /coordinator\.kubernetes\.ca_file/],
      // The chart's Role lists names, so a wrong name is forbidden before it is missing.
      [{ statefulSet: "typo" }, /returned 403.*"typo"/, /correct .*name in coordinator\.kubernetes/],
    ]) {
      leader.restart(settings);
      await leader.shows(message, hint);
      leader.restart();
      await leader.untilHealthy();
    }
  });

  await hintCase("the API server is overloaded, and then unreachable", async (leader, t) => {
    let fault = (response) => response.writeHead(429).end();
    const front = await startServer(t, async (request, response) => {
      if (fault !== null) return fault(response);
      const body = await text(request);
      const [path, token] = [request.url.split("?")[0], request.headers.authorization.split(" ")[1]];
      const reply = await kube.send(request.method, path, body === "" ? undefined : JSON.parse(body), token);
      response.writeHead(reply.status).end(reply.text);
    });
    leader.restart(front);
    await leader.shows(/returned 429/, /^Reduce the load/);
    fault = null;
    await leader.untilHealthy();
    fault = (response) => response.destroy();
    await kubectl((await leader.shows(/Cannot reach/, /network policies/)).hint);
    fault = null;
  });

  await hintCase("404: the primary Service was deleted", async (leader) => {
    await call("DELETE", PRIMARY);
    const { consequence } = await leader.shows(/returned 404/, /Create the object.*helm upgrade/);
    assert.match(consequence, /writes through it fail/);
    await helm("upgrade");
  });

  await hintCase("422: an admission policy rejects the update", async (leader) => {
    const metadata = { name: "frozen" };
    await call("POST", `${ADMISSION}/validatingadmissionpolicies`, {
      metadata,
      spec: {
        matchConstraints: { resourceRules: [SERVICE_UPDATES] },
        validations: [{ expression: "false" }],
      },
    });
    await call("POST", `${ADMISSION}/validatingadmissionpolicybindings`, {
      metadata,
      spec: { policyName: "frozen", validationActions: ["Deny"] },
    });
    await untilRejected(kube);
    leader.restart();
    const { message } = await leader.shows(/returned 422/, /admission policy .*that the message names/);
    const [, name] = /ValidatingAdmissionPolicy '(.+?)'/.exec(message);
    await call("DELETE", `${ADMISSION}/validatingadmissionpolicies/${name}`);
  });

  await hintCase("400 and 500: an admission webhook denies the update, and then fails", async (leader, t) => {
    let isBroken = false;
    const { server: url, ca } = await startServer(t, async (request, response) => {
      if (isBroken) return response.destroy();
      const { request: review, ...type } = JSON.parse(await text(request));
      response.setHeader("content-type", "application/json");
      response.end(JSON.stringify({ ...type, response: { uid: review.uid, allowed: false } }));
    });
    const clientConfig = { url, caBundle: Buffer.from(ca).toString("base64") };
    const webhook = { clientConfig, rules: [SERVICE_UPDATES], admissionReviewVersions: ["v1"] };
    await call("POST", `${ADMISSION}/validatingwebhookconfigurations`, {
      metadata: { name: "guard" },
      webhooks: [{ name: "guard.example.test", sideEffects: "None", ...webhook }],
    });
    await untilRejected(kube);
    leader.restart();
    await leader.shows(/returned 400.*guard\.example\.test/, /webhook that the message names/);
    isBroken = true;
    await leader.shows(/returned 500.*guard\.example\.test/, /admission webhooks/);
    await call("DELETE", `${ADMISSION}/validatingwebhookconfigurations/guard`);
  });

  await hintCase("the primary Service belongs to another application", async (leader) => {
    const annotations = { "clusterduck/stateful-set": "other-redis" };
    const selector = { [POD_NAME_LABEL]: "other-redis-0" };
    await call("PATCH", PRIMARY, { metadata: { annotations }, spec: { selector } });
    const { hint, consequence } = await leader.shows(/belongs to StatefulSet/, /^Correct.* Or .*loses/);
    assert.match(consequence, /does not route to the primary/);
    await kubectl(hint);
  });

  await hintCase("stateful_set names another StatefulSet", async (leader) => {
    const objects = {
      statefulSet: "cache-coordinator",
      primaryService: "cache-primary",
      replicaService: null,
    };
    leader.restart({ clusters: [{ cluster: "cache", ...objects }] });
    await kubectl((await leader.shows(/belongs to StatefulSet/, /^Correct .*stateful_set/)).hint);
    await leader.shows(/is not a pod of/, /^Correct stateful_set/);
    leader.restart();
    await kubectl((await leader.shows(/belongs to StatefulSet "cache-coordinator"/, /kubectl/)).hint);
  });

  await hintCase("the cluster was removed from the configuration", async (leader) => {
    leader.script.configure("{}");
    await leader.shows(/Cluster "cache" does not exist/, /^Add the cluster/);
    leader.script.configure(CLUSTERS).beginFailover("cache", null, ADDRS[0]).endFailover();
  });

  await hintCase("a scale-down deleted the primary", async (leader) => {
    leader.script.beginFailover("cache", null, ADDRS[2]).endFailover().decide(`cache/${ADDRS[2]}`, "down");
    await call("PATCH", SCALE, { spec: { replicas: 2 } });
    await leader.shows(/deleted the primary/, /^Scale the StatefulSet up/);
    await call("PATCH", SCALE, { spec: { replicas: 3 } });
    await until(() => kubernetesConditions(leader.script.state).length === 0, "the problem clears");
    leader.script.beginFailover("cache", null, ADDRS[0]).endFailover();
  });

  await hintCase("the coordinators do not confirm the leader", async (leader, t) => {
    const tier = await startCoordinatorTier(t, { size: 2, isStarted: false, yaml: "clusters: {}" });
    const [first, second] = tier.members.map((member) => inProcess(t, member));
    await Promise.all([first.restart(), second.restart()]);
    await tier.settled();
    await second.stop();
    leader.replica.readBarrier = () => Promise.reject(new Error("No quorum responded"));
    leader.restart();
    const { hint } = await leader.shows(
      /No quorum responded/,
      /check that the coordinators reach each other/,
    );
    await until(async () => /^c2 .*unreachable/m.test(await runHint(tier, hint)), "the command names c2");
    await second.restart();
    await until(async () => /^c2 .*healthy/m.test(await runHint(tier, hint)), "c2 is back");
    leader.replica.readBarrier = async () => {};
  });

  await hintCase("the replica Service has a selector", async (leader) => {
    await call("PATCH", REPLICAS, { spec: { selector: { app: "redis" } } });
    await leader.shows(/has a selector/, /^Delete the Service, and create it without a selector/);
    await recreate(REPLICAS);
  });

  await hintCase("another Service has an EndpointSlice of the same name", async (leader) => {
    const labels = { "kubernetes.io/service-name": "web", "endpointslice.kubernetes.io/managed-by": "web" };
    const slice = await call("PATCH", SLICE, { metadata: { labels } });
    await leader.shows(/belongs to Service web/, /^Recreate that EndpointSlice under another name/);
    await call("POST", SLICES, { ...slice, metadata: { name: "web", labels } });
    await call("DELETE", SLICE);
  });

  await hintCase("the replica Service has the wrong IP family", async (leader) => {
    await recreate(REPLICAS, { ipFamilies: ["IPv6"] });
    // This API server collects no garbage. A real one misses the slice too if the leader adopts it first.
    await kubectl((await leader.shows(/EndpointSlice .* is for IPv4/, /kubectl delete/)).hint);
    const { hint } = await leader.shows(
      /uses IPv6, but .* responds at 198/,
      /^Delete the Service, and create/,
    );
    await recreate(REPLICAS, { ipFamilies: [/ipFamilies: \[(\w+)\]/.exec(hint)[1]] });
    await kubectl((await leader.shows(/EndpointSlice .* is for IPv6/, /kubectl delete/)).hint);
  });
});

let lastTerm = 0;

/** The leader's controller, with the chart's rights. */
async function startLeader(t, { send, issueToken }) {
  const account = await issueToken();
  const script = new ScriptedState(CLUSTERS).beginFailover("cache", null, ADDRS[0]).endFailover();
  const replica = {
    state: script.state,
    propose: async (command) => script.apply(command),
    readBarrier: async () => {},
    onApplied: () => () => {},
  };
  const servers = ADDRS.map((addr, at) =>
    aServer(addr, at === 0 ? { role: "primary" } : { isLinkUp: true }, { ip: `198.18.0.1${at}` }),
  );
  const objects = {
    statefulSet: "cache-redis",
    primaryService: "cache-primary",
    replicaService: "cache-replicas",
  };
  let controller;
  const restart = (settings = {}) => {
    const term = ++lastTerm;
    controller?.close();
    controller = startKubernetes({
      id: "c1",
      config: { ...account, statefulSet: null, clusters: [{ cluster: "cache", ...objects }], ...settings },
      env: {},
      log: { leadership: () => ({ isLeader: true, term }), onLeadership: () => () => {} },
      replica,
      viewOf: async () => aView(servers, { mode: "manual" }),
      addressesOf: () => [],
      clock: fastClock,
      logger: silentLogger,
    });
  };
  restart();
  atEnd(t, () => controller.close());
  const problems = () => kubernetesConditions(script.state);
  const read = async (path) => JSON.parse((await send("GET", path)).text);
  const isRouted = async () => {
    const [service, slice] = [await read(PRIMARY), await read(SLICE)];
    return (
      service.spec?.selector?.[POD_NAME_LABEL] === "cache-redis-0" &&
      slice.endpoints?.length === 2 &&
      [service, slice].every(({ metadata }) => metadata.annotations["clusterduck/term"] === String(lastTerm))
    );
  };
  const describe = () => JSON.stringify(problems(), null, 2);
  return {
    script,
    replica,
    restart,
    shows: async (message, hint) => {
      const problem = await until(
        () => problems().find((each) => message.test(each.message)) ?? null,
        describe,
      );
      assert.match(problem.hint, hint);
      return problem;
    },
    untilHealthy: () => until(async () => (await isRouted()) && problems().length === 0, describe),
  };
}

/** The API server needs a moment to load an admission rule. */
function untilRejected({ send }) {
  return until(async () => (await send("PATCH", `${PRIMARY}?dryRun=All`, {})).status >= 400, "a rejection");
}

async function startServer(t, respond) {
  const authority = createAuthority();
  const server = createServer(authority.issue(["IP:127.0.0.1"]), respond);
  atEnd(t, () => (server.closeAllConnections(), server.close(), authority.remove()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { server: `https://127.0.0.1:${server.address().port}`, caFile: authority.caFile, ca: authority.ca };
}
