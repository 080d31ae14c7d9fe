/** Lints and renders the chart with Helm, and gives the result to the programs that read it. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";

import { configJsonSchema } from "../../common/config/json-schema.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { blocksOf } from "../support/docs/markdown.js";
import { propertiesAt } from "../support/docs/schema-keys.js";
import { freePort } from "../support/free-port.js";
import { CHART, ROOT, containersOf, helm, render } from "../support/helm.js";
import { needCommand, needProgram } from "../support/needs.js";
import { until } from "../support/until.js";

const read = (...path) => readFileSync(join(...path), "utf8");
const fromBase64 = (text) => Buffer.from(text, "base64").toString();

test("the chart passes helm lint, and has the version and the failover policy of the programs", () => {
  assert.match(helm(["lint", "--strict"]), /0 chart\(s\) failed/);

  const { version } = JSON.parse(read(ROOT, "package.json"));
  const chart = parse(read(CHART, "Chart.yaml"));
  assert.deepEqual([chart.version, chart.appVersion], [version, version]);
  assert.deepEqual(
    Object.keys(
      JSON.parse(read(CHART, "values.schema.json")).properties.failoverPolicy.properties,
    ).toSorted(),
    [...propertiesAt(configJsonSchema(), "clusters.*.failover_policy").keys()].toSorted(),
  );
});

test("no container has privileges, and Redis pods get neither the CA key nor an API token", () => {
  const { pod } = render();

  for (const each of [pod("redis"), pod("coordinator")]) {
    assert.equal(each.spec.securityContext.runAsNonRoot, true);
    for (const { securityContext } of containersOf(each))
      assert.deepEqual(securityContext, {
        readOnlyRootFilesystem: true,
        allowPrivilegeEscalation: false,
        capabilities: { drop: ["ALL"] },
      });
  }
  const { spec } = pod("redis");
  assert.equal(spec.automountServiceAccountToken, false);
  assert.equal(spec.initContainers[0].restartPolicy, "Always");
  assert.deepEqual(
    spec.volumes.flatMap(({ secret }) => secret?.items.map(({ key }) => key) ?? []),
    ["password", "ca.crt", "agent-token"],
  );
  assert.ok(spec.containers[0].volumeMounts.every(({ name }) => name !== "trust"));
});

test("releases with similar or unusual names share no object, pod or secret", () => {
  const long = "a".repeat(52);
  const names = ["cache", "cache-redis", "cache.redis", "123", "yes", `${long}1`, `${long}2`];
  const values = { commonLabels: { "app.kubernetes.io/instance": "same" } };
  const releases = names.map((name) => render(values, name));

  const ids = releases.flatMap(({ objects }) =>
    objects.map(({ kind, metadata }) => `${kind}/${metadata.name}`),
  );
  const secrets = releases.flatMap(({ all }) => all("Secret").flatMap(({ data }) => Object.values(data)));
  for (const list of [ids, secrets]) assert.equal(new Set(list).size, list.length);
  for (const id of ids) assert.match(id, /\/[a-z][a-z\d-]{0,51}$/);
  for (const [index, { objects, pod }] of releases.entries()) {
    const selectors = objects.flatMap(({ spec }) => spec?.selector?.matchLabels ?? spec?.selector ?? []);
    for (const labels of [...selectors, pod("redis").metadata.labels, pod("coordinator").metadata.labels])
      assert.equal(labels["app.kubernetes.io/instance"], names[index]);
  }
});

test("subcharts of one release share no object, and use the global registry and pull secrets", async (t) => {
  const parent = await temporaryFolder(t);
  const dependencies = ["cache", "job_Queue"].map((alias) => ({
    name: "clusterduck",
    version: ">0.0.0-0",
    alias,
  }));
  writeFileSync(
    join(parent, "Chart.yaml"),
    JSON.stringify({ apiVersion: "v2", name: "app", version: "1.0.0", dependencies }),
  );
  cpSync(CHART, join(parent, "charts/clusterduck"), { recursive: true });
  const global = { imageRegistry: "mirror.test", imagePullSecrets: ["a", { name: "b" }] };
  const cache = { image: { registry: "own.test", tag: "1" }, imagePullSecrets: [{ name: "a" }] };

  const { objects, pod } = render({ global, cache }, "app", parent);

  const ids = objects.map(({ kind, metadata }) => `${kind}/${metadata.name}`);
  assert.equal(new Set(ids).size, ids.length);
  for (const id of ids) assert.match(id, /\/app-(cache|job-queue)-[a-z]+(-[\da-f]{5})?$/);
  const { spec } = pod("cache-redis");
  assert.deepEqual(
    containersOf({ spec }).map(({ image }) => image.split(":")[0]),
    ["own.test/clusterduck", "mirror.test/redis"],
  );
  assert.deepEqual(spec.imagePullSecrets, [{ name: "a" }, { name: "b" }]);
});

test("a tag of digits stays intact, and null removes limits", () => {
  const { spec } = render("{ image: { tag: 20261228 }, redis: { resources: { limits: null } } }").pod(
    "redis",
  );

  assert.equal(spec.initContainers[0].image, "clusterduck:20261228");
  assert.equal(spec.containers[0].resources.limits ?? null, null);
});

test("PRE-STOP gets a third of the grace period, within the agent's limit", async (t) => {
  const folder = await temporaryFolder(t);
  for (const tool of ["redis-cli", "sleep"]) symlinkSync(needCommand("echo"), join(folder, tool));

  for (const [seconds, timeout] of [
    [60, "20s"],
    [100, "33s"],
    [86_400, "3600s"],
  ]) {
    const { one, pod } = render({ redis: { terminationGracePeriodSeconds: seconds } });
    const [shell, ...args] = pod("redis").spec.containers[0].lifecycle.preStop.exec.command;
    const script = one("ConfigMap", "redis").data["pre-stop.sh"];
    const { stdout } = spawnSync(needCommand(shell), ["-c", script, ...args], {
      env: { PATH: folder },
      encoding: "utf8",
    });
    assert.deepEqual(stdout.match(/(?<=PRE-STOP ).*/g), [timeout, "5s"]);
  }
});

test("with existing Secrets, every rendering is the same", () => {
  const values = {
    auth: { existingSecret: "ours", existingSecretPasswordKey: "1" },
    trust: { existingSecret: "ours" },
  };
  const { objects, all, pod } = render(values);

  assert.deepEqual(all("Secret"), []);
  assert.deepEqual(objects, render(values).objects);
  const { secret } = pod("redis").spec.volumes.find(({ name }) => name === "auth");
  assert.deepEqual([secret.secretName, secret.items], ["ours", [{ key: "1", path: "password" }]]);
});

test("pods restart only for settings that they cannot reload", () => {
  const before = render();
  const restarted = (values) => {
    const after = render(values);
    return ["coordinator", "redis"].filter(
      (each) => JSON.stringify(after.pod(each)) !== JSON.stringify(before.pod(each)),
    );
  };

  assert.deepEqual(
    restarted({
      redis: { replicaCount: 5 },
      coordinator: { replicaCount: 5 },
      failoverPolicy: { down_after: "9s" },
    }),
    [],
  );
  assert.deepEqual(restarted({ service: { sentinel: { enabled: false } } }), ["coordinator", "redis"]);
  assert.deepEqual(restarted({ redis: { config: "maxmemory 1gb" } }), ["redis"]);
  assert.deepEqual(restarted({ coordinator: { config: { coordinator: { snapshot_entries: 5_000_000 } } } }), [
    "coordinator",
  ]);
});

test("image, storage, scheduling and Service values reach their objects", () => {
  const digest = `sha256:${"a".repeat(64)}`;
  const scheduling = {
    nodeSelector: { disk: "ssd" },
    tolerations: [{ operator: "Exists" }],
    priorityClassName: "high",
  };
  const { one, pod } = render({
    image: { registry: "images.test", digest },
    imagePullSecrets: [{ name: "pull" }],
    redis: {
      ...scheduling,
      image: { repository: "valkey/valkey", tag: 9 },
      resources: { limits: { memory: "2Gi" } },
      persistence: { storageClass: "fast", size: "20Gi" },
      podAntiAffinityPreset: "hard",
    },
    coordinator: { persistence: { enabled: false }, podDisruptionBudget: { enabled: false } },
    service: { primary: { type: "NodePort", port: 7000, nodePort: 30_001 }, replicas: { enabled: false } },
    metrics: { serviceMonitor: { enabled: true, labels: { release: "monitoring" } } },
  });

  const { spec } = pod("redis");
  assert.deepEqual(
    containersOf({ spec }).map(({ image }) => image),
    [`images.test/clusterduck@${digest}`, "docker.io/valkey/valkey:9"],
  );
  assert.deepEqual(spec, { ...spec, ...scheduling, imagePullSecrets: [{ name: "pull" }] });
  assert.equal(spec.containers[0].resources.limits.memory, "2Gi");
  assert.deepEqual(Object.keys(spec.affinity.podAntiAffinity), [
    "requiredDuringSchedulingIgnoredDuringExecution",
  ]);
  const [{ spec: claim }] = one("StatefulSet", "redis").spec.volumeClaimTemplates;
  assert.deepEqual([claim.storageClassName, claim.resources.requests.storage], ["fast", "20Gi"]);
  assert.deepEqual(pod("coordinator").spec.volumes.at(-1), { name: "data", emptyDir: {} });
  assert.equal(one("PodDisruptionBudget", "coordinator"), undefined);
  assert.deepEqual(one("Service", "primary").spec, {
    type: "NodePort",
    ports: [{ name: "redis", port: 7000, nodePort: 30_001, targetPort: 6379 }],
    publishNotReadyAddresses: true,
  });
  assert.doesNotMatch(JSON.stringify(one("Role", "coordinator")), /endpointslices/);
  const monitor = one("ServiceMonitor", "coordinator");
  const { labels } = one("Service", "ui").metadata;
  assert.equal(monitor.metadata.labels.release, "monitoring");
  assert.deepEqual(labels, { ...labels, ...monitor.spec.selector.matchLabels });
});

test("users' text stays text", () => {
  const text = `a "b" {{ .c }} $(d) \${e} \\f: #g`;
  const lines = `# ${text}\n---\n\tmaxmemory 1gb`;
  const { one, pod } = render({
    auth: { password: text },
    redis: { config: lines, podAnnotations: { note: lines } },
  });

  assert.equal(fromBase64(one("Secret", "auth").data.password), text);
  assert.equal(pod("redis").metadata.annotations.note, lines);
  assert.ok(one("ConfigMap", "redis").data["redis.conf"].endsWith(lines));
});

test("settings keep their meaning although Helm reads YAML 1.1", () => {
  const { one } = render(`
failoverPolicy: { presume_dead_after: off, max_backup_size: 8589934592 }
coordinator:
  config: { clusters: { cache: { failover: off, triggers: [{ on: [primary], do: { type: shell, commands: [date] } }] } } }`);

  const { cache } = parse(one("ConfigMap", "coordinator").data["clusterduck.yaml"]).clusters;
  assert.deepEqual(cache.triggers[0].on, ["primary"]);
  assert.equal(cache.failover_policy.max_backup_size, 2 ** 33);
});

test("wait_replicas reaches the coordinators, and makes Redis sync every write unless redis.config says otherwise", () => {
  const settings = (values) => {
    const { one } = render(values);
    const { cache } = parse(one("ConfigMap", "coordinator").data["clusterduck.yaml"]).clusters;
    const { wait_replicas, wait_aof } = cache.failover_policy;
    // Redis uses the last line.
    const fsync = one("ConfigMap", "redis")
      .data["redis.conf"].match(/(?<=^appendfsync ).*/gm)
      ?.at(-1);
    return [wait_replicas, wait_aof, fsync];
  };

  assert.deepEqual(settings({}), [undefined, undefined, undefined]);
  assert.deepEqual(settings("failoverPolicy: { wait_replicas: 0, wait_aof: false }"), [0, false, undefined]);
  assert.deepEqual(settings("failoverPolicy: { wait_replicas: 2 }"), [2, undefined, "always"]);
  assert.deepEqual(
    settings("coordinator: { config: { clusters: { cache: { failover_policy: { wait_replicas: 1 } } } } }"),
    [1, undefined, "always"],
  );
  assert.deepEqual(
    settings(
      "{ failoverPolicy: { wait_replicas: 1, wait_aof: true }, redis: { config: appendfsync everysec } }",
    ),
    [1, true, "everysec"],
  );
});

test("the notes warn if a single missing pod stops all confirmations", () => {
  const notes = (wait_replicas) =>
    helm(["install", "--dry-run=client", "cache"], { failoverPolicy: { wait_replicas } });

  assert.match(notes(2), /no write is confirmed while any Redis pod is down.*\n.*at least 4/);
  for (const count of [0, 1]) assert.doesNotMatch(notes(count), /Warning: wait_replicas/);
});

test("an invalid value is rejected by its name", () => {
  for (const [values, message] of [
    ["redis: { replicas: 3 }", /redis.*replicas/],
    ["redis: { persistence: { size: 8GB } }", /size.*8GB/],
    ["redis: { image: { tag: 8.10 } }", /tag.*string/],
    ["redis: { image: { tag: null } }", /set redis.image.tag/],
    ["redis: { config: 'REPLICAOF other 6379' }", /redis.config sets "REPLICAOF"/],
    ["coordinator: { replicaCount: 2 }", /replicaCount.*1, 3, 5, 7/],
    ["failoverPolicy: { down_after: soon }", /down_after.*soon/],
    ["failoverPolicy: { wait_replicas: 3 }", /wait_replicas is 3, but redis.replicaCount is 3.*at least 4/],
    [
      "{ failoverPolicy: { wait_replicas: 1 }, redis: { replicaCount: 1 } }",
      /wait_replicas is 1.*at least 2/,
    ],
    ["failoverPolicy: { wait_replicas: -1 }", /wait_replicas.*minimum/],
    ["failoverPolicy: { wait_aof: true }", /wait_aof needs failoverPolicy.wait_replicas/],
    [
      "{ failoverPolicy: { wait_replicas: 1, wait_aof: true }, redis: { config: appendonly no } }",
      /needs the AOF/,
    ],
    ["auth: { password: a, existingSecret: b }", /set only one/],
    ['auth: { password: "a\\nb" }', /auth.password must be one line/],
    ["serviceAccount: { create: false }", /set serviceAccount.name/],
  ])
    assert.throws(() => helm(["template", "cache"], values), message);
});

test("the values in the how-to render", () => {
  const blocks = blocksOf(read(ROOT, "docs/how-to/kubernetes.md")).filter(
    ({ language }) => language === "yaml",
  );

  assert.notEqual(blocks.length, 0);
  for (const { lines } of blocks) assert.equal(render(lines.join("\n")).all("StatefulSet").length, 2);
});

for (const program of ["redis-server", "valkey-server"]) {
  test(`${program} starts fenced, with every listed password, whatever role it saved`, async (t) => {
    const [folder, port] = [await temporaryFolder(t), await freePort()];
    const { data } = render().one("ConfigMap", "redis");
    const passwords = [`n"e\\w $(x) 'ü' &%s`, "-old"];
    writeFileSync(join(folder, "start.sh"), data["start-redis.sh"]);
    writeFileSync(
      join(folder, "settings"),
      data["redis.conf"].replace("/data", `.\nbind 127.0.0.1\nport ${port}`),
    );
    symlinkSync(needProgram(program), join(folder, program));
    for (const tool of ["sh", "cat", "env", "head", "sed", "tr"])
      symlinkSync(needCommand(tool), join(folder, tool));
    writeFileSync(join(folder, "sleep"), '#!/bin/sh\necho "$1" >> delays', { mode: 0o755 });
    const cli = (password, ...args) =>
      spawnSync("redis-cli", ["-p", String(port), ...args], {
        env: { ...process.env, REDISCLI_AUTH: password },
        encoding: "utf8",
      }).stdout.trim();
    const start = (text) => {
      writeFileSync(join(folder, "password"), text);
      const child = spawn("sh", ["start.sh", "settings", "password"], {
        cwd: folder,
        env: { PATH: folder, TMPDIR: folder },
        stdio: "ignore",
      });
      const exited = once(child, "exit");
      atEnd(t, () => (child.kill("SIGKILL"), exited));
      return exited;
    };

    for (const listed of [passwords, passwords.slice(0, 1)]) {
      const exited = start(`${listed.join("\r\n")}\n\n`);
      await until(() => cli(passwords[0], "PING") === "PONG", "the server's start");
      for (const password of [...passwords, "wrong"])
        assert.match(cli(password, "SET", "a", "1"), listed.includes(password) ? /^READONLY/ : /^NOAUTH/);
      assert.equal(cli(passwords[0], "CONFIG", "GET", "masterauth"), `masterauth\n${passwords[0]}`);
      assert.equal(cli(passwords[0], "REPLICAOF", "NO", "ONE"), "OK");
      assert.equal(cli(passwords[0], "CONFIG", "REWRITE"), "OK");
      cli(passwords[0], "SHUTDOWN");
      await exited;
    }
    assert.equal(read(folder, "delays"), "3\n", "only a restart waits for the Service to move");
    assert.deepEqual(await start("\n"), [2, null], "an empty password must not open the server");
  });
}
