/** The problems of node sources, from their appearance, through their hints, to the node that was missing. */
import assert from "node:assert/strict";
import dgram from "node:dgram";
import { chmodSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";

import { containerNodes } from "../../modules/containers/container-nodes.js";
import type { ContainerDetails } from "../../modules/containers/docker-api.js";
import { watchContainers } from "../../modules/containers/docker.js";
import { sourceFailure } from "../../agent/sources/source.js";
import { systemClock } from "../../common/async/clock.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { recordedContainer, startFakeDocker } from "../support/fake-docker.js";
import type { RecordedContainer } from "../support/fake-docker.js";
import { problemAppears, problemClears } from "../support/follow-hint.js";
import { startProblemTier } from "../support/problem-tier.js";
import { startTestAgent } from "../support/test-agent.js";
import { until } from "../support/until.js";

/** The clusters have no health checks, so nothing connects to this address or to those of the containers. */
const HOST = "192.0.2.1";

/** Returns the container as the operator recreates it, or nothing if the operator removes it. */
type Remedy = (container: RecordedContainer, hint: string) => RecordedContainer | null;

const label =
  (labels: Record<string, string>) =>
  ({ summary, details }: RecordedContainer): RecordedContainer => ({
    summary: { ...summary, Labels: { ...summary.Labels, ...labels } },
    details,
  });

const attach =
  (settings: ContainerDetails["NetworkSettings"]) =>
  ({ summary, details }: RecordedContainer): RecordedContainer => ({
    summary,
    details: { ...details, NetworkSettings: { ...details.NetworkSettings, ...settings } },
  });

/** @param bindings Each as in `docker run -p IP:OUTER:INNER`. */
function publish(...bindings: readonly string[]) {
  const Ports: Record<string, { HostIp: string; HostPort: string }[]> = {};
  for (const binding of bindings) {
    const [, HostIp = "", HostPort = "", inner] = /^(.*):(\d+):(\d+)$/.exec(binding) ?? assert.fail(binding);
    (Ports[`${inner}/tcp`] ??= []).push({ HostIp, HostPort });
  }
  return attach({ Ports });
}

/** The first group of `pattern` in a hint. */
function quoted(hint: string, pattern: RegExp): string {
  return pattern.exec(hint)?.[1] ?? assert.fail(`${String(pattern)} is not in: ${hint}`);
}

/** Sets the label that the hint spells out. */
const hintedLabel: Remedy = (container, hint) =>
  label({ [quoted(hint, /(clusterduck\.\w+)=/)]: quoted(hint, /clusterduck\.\w+=([^\s,]+)/) })(container);

/** Does what the hint asks for in words. */
const asked =
  (words: RegExp, change: Remedy): Remedy =>
  (container, hint) => {
    assert.match(hint, words);
    return change(container, hint);
  };

const withoutTraefik: Remedy = ({ summary, details }) => {
  const kept = Object.entries(summary.Labels).filter(
    ([key]) => !key.endsWith(".port") || !/^traefik/.test(key),
  );
  return { summary: { ...summary, Labels: Object.fromEntries(kept) }, details };
};

const run = (recorded: string, labels: Record<string, string> = {}) =>
  recordedContainer(recorded, "", labels);
const traefik = (key: string) =>
  run("any", {
    "clusterduck.tag_labels": "traefik.",
    "clusterduck.port": "80",
    [`traefik.http.services.s.loadbalancer.${key}.port`]: "81",
  });
const PUBLISH = asked(/^Publish the port/, publish("0.0.0.0:8001:80", "0.0.0.0:8002:81"));

/** The problem, a container that has it, and one remedy for each choice in its hint. */
const CASES: readonly (readonly [RegExp, RecordedContainer, ...Remedy[]])[] = [
  [/publishes several ports/, run("two-ports"), hintedLabel],
  [/is a port of the host/, run("any", { "clusterduck.port": "8001" }), hintedLabel],
  [/no address in network/, run("two-networks", { "clusterduck.network": "typo" }), hintedLabel],
  [
    /no address in network/,
    attach({ Networks: {} })(run("unpublished", { "clusterduck.network": "back" })),
    asked(/^Connect it/, attach(run("two-networks").details.NetworkSettings)),
  ],
  [/publishes no TCP port/, run("unpublished"), hintedLabel, asked(/^Publish/, publish("0.0.0.0:8001:80"))],
  [/does not publish port 81/, run("any", { "clusterduck.port": "81" }), hintedLabel, PUBLISH],
  [/does not publish port 81/, attach({ Networks: {} })(run("any", { "clusterduck.port": "81" })), PUBLISH],
  [/on several addresses/, publish("192.0.2.8:8001:80", "192.0.2.9:8001:80")(run("any")), hintedLabel],
  [
    /only on ::, but/,
    publish(":::8001:80")(run("any")),
    asked(/on all addresses/, publish("0.0.0.0:8001:80", ":::8001:80")),
    asked(
      /clusterduck\.host with an address of that IP version/,
      label({ "clusterduck.host": "2001:db8::1" }),
    ),
  ],
  [
    /only on 127\.0\.0\.1, which/,
    run("loopback"),
    hintedLabel,
    (container, hint) => publish(`${quoted(hint, /^Publish the port on ([^\s,]+)/)}:8002:80`)(container),
  ],
  [/its port is unknown/, run("host"), asked(/label clusterduck\.port/, label({ "clusterduck.port": "80" }))],
  [
    /is not a port/,
    run("any", { "clusterduck.port": "http" }),
    asked(/^Correct the label/, label({ "clusterduck.port": "80" })),
  ],
  [
    /is not running, and its address is unknown/,
    run("killed-random"),
    asked(/^Start the container/, ({ summary }) => ({ summary, details: run("random").details })),
    asked(/remove it/, () => null),
  ],
  [/Traefik cannot reach/, traefik("server"), PUBLISH, asked(/remove the label/, withoutTraefik)],
  [
    /Traefik's own health check is off/,
    traefik("healthcheck"),
    asked(/^Remove the label/, withoutTraefik),
    (container, hint) => publish("0.0.0.0:8001:80", `0.0.0.0:${quoted(hint, /as (\d+:\d+)/)}`)(container),
  ],
];

longTest("every choice in the hint for a container makes it a node", async (t) => {
  const trials = CASES.flatMap(([pattern, container, ...remedies]) =>
    remedies.map((remedy) => ({ pattern, container, remedy })),
  ).map(({ container, ...trial }, at) => {
    const name = `t${at}`;
    const summary = { ...container.summary, Id: name, Names: [`/${name}`] };
    return { ...trial, name, container: label({ "clusterduck.cluster": name })({ ...container, summary }) };
  });
  const { tier, daemon } = await startSource(
    t,
    trials.map(({ name }) => name),
  );
  daemon.set(...trials.map(({ container }) => container));

  const recreated: RecordedContainer[] = [];
  for (const { name, pattern, container, remedy } of trials) {
    const { hint } = await problemAppears(tier, new RegExp(`Container "${name}" .*${pattern.source}`));
    const next = remedy(container, hint);
    if (next !== null) recreated.push(next);
  }
  daemon.set(...recreated);

  await problemClears(tier);
  await untilHealthy(tier, recreated.length);
});

longTest("the hints for the daemon and for containers that collide restore the list", async (t) => {
  const { tier, daemon } = await startSource(t, ["web"]);
  const pair = (labels: Record<string, string>, second = labels) => [
    recordedContainer("host", "a", labels),
    recordedContainer("host", "b", second),
  ];
  const [port, instance] = [{ "clusterduck.port": "80" }, { "clusterduck.instance": "same" }];

  daemon.set(...pair({ ...port, ...instance }));
  const sameAddress = await problemAppears(tier, /have the same address/);
  const second = { ...port, ...instance, [quoted(sameAddress.hint, /its own (\S+) label/)]: "81" };
  daemon.set(...pair({ ...port, ...instance }, second));
  const sameInstance = await problemAppears(tier, /have the same instance/);
  const distinct = pair(
    { ...port, ...instance },
    { ...second, [quoted(sameInstance.hint, /own (\S+) label/)]: "b" },
  );
  daemon.set(...distinct);
  await problemClears(tier);

  daemon.intercept = (path, response) => path.includes("id-a") && Boolean(response.writeHead(500).end());
  daemon.set(...distinct);
  assert.match((await problemAppears(tier, /"a" cannot be inspected/)).hint, /daemon's log/);
  daemon.intercept = () => false;
  daemon.set(...distinct);
  await problemClears(tier);

  const { version } = daemon;
  await daemon.stop();
  assert.match((await problemAppears(tier, /Cannot read source docker/)).hint, /Podman is running/);
  daemon.version = { ApiVersion: "1.12" };
  await daemon.start();
  assert.match((await problemAppears(tier, /has API version 1\.12/)).hint, /^Upgrade Docker/);
  daemon.version = version;
  await problemClears(tier);
  await untilHealthy(tier, 2);
});

const targets = (...addrs: readonly string[]): string => JSON.stringify([{ targets: addrs }]);
const weighted = (weight: string): string =>
  JSON.stringify([{ targets: ["127.0.0.1:1"], labels: { clusterduck_weight: weight } }]);

type FileCase = {
  readonly problem: RegExp;
  readonly hint: RegExp;
  /** The source's path in its own folder, before and after the remedy. Default: `t.yaml`. */
  readonly paths?: readonly [string, string];
  /** The text of the file, or a function that creates something else in its place. */
  readonly before: string | ((path: string) => unknown);
  /** The text of the file after the remedy. Default: one target. */
  readonly after?: (hint: string) => string;
};

const FILE_CASES: readonly FileCase[] = [
  { problem: /does not exist/, hint: /^Create it/, before: () => undefined },
  {
    problem: /pattern is invalid/,
    hint: /^Correct the source's path/,
    paths: ["[z-a]", "t.yaml"],
    before: () => undefined,
  },
  { problem: /a directory/, hint: /path to a regular file/, paths: ["d", "t.yaml"], before: mkdirSync },
  { problem: /ELOOP/, hint: /can read the source's path/, before: (path) => symlinkSync(path, path) },
  { problem: /not a list/, hint: /^Write/, before: "{}", after: (hint) => quoted(hint, /such as (.*), or/) },
  {
    problem: /larger than/,
    hint: /pattern with \*/,
    paths: ["t.yaml", "*.yaml"],
    before: "#".repeat(2 ** 21),
  },
  {
    problem: /more than \d+ targets and labels/,
    hint: /pattern with \*/,
    paths: ["t.json", "*.json"],
    before: JSON.stringify([{ targets: Array.from({ length: 250_000 }, () => "") }]),
  },
  { problem: /Ignoring a target/, hint: /^Correct the file/, before: targets("not one") },
  {
    problem: /Ignoring new targets/,
    hint: /^Correct the file/,
    before: weighted("x"),
    after: () => weighted("2"),
  },
  {
    problem: /already declared/,
    hint: /^Remove one/,
    before: `[${weighted("1").slice(1, -1)}, ${weighted("2").slice(1, -1)}]`,
  },
];

longTest("the hints for a target file lead to its node", async (t) => {
  const clusters = FILE_CASES.map((_, at) => `t${at}: {type: tcp, pass_without_checks: true}`);
  const tier = await startProblemTier(t, `clusters: {${clusters.join(", ")}}`);

  await Promise.all(
    FILE_CASES.map(async ({ problem, paths = ["t.yaml", "t.yaml"], before, after, ...expected }, at) => {
      const id = `t${at}`;
      const [path = "", corrected = ""] = paths.map((name) => join(tier.folder, id, name));
      const start = (source: string) =>
        startTestAgent(
          t,
          tier,
          JSON.stringify({ agent: { id, sources: [{ type: "file", path: source, cluster: id }] } }),
        );
      mkdirSync(dirname(path));
      if (typeof before === "string") writeFileSync(path, before);
      else before(path);
      const stop = start(path);

      const { hint } = await problemAppears(tier, new RegExp(`^agent ${id}: .*${problem.source}`));
      assert.match(hint, expected.hint);
      rmSync(path, { recursive: true, force: true });
      writeFileSync(corrected.replace("*", "part"), after?.(hint) ?? targets("127.0.0.1:1"));
      if (corrected !== path) await stop().then(() => start(corrected));
    }),
  );

  await untilHealthy(tier, FILE_CASES.length);
  await problemClears(tier);
});

longTest("nodes beyond an agent's limit are added once a second agent lists half of them", async (t) => {
  const tier = await startProblemTier(t, "clusters: {web: {type: tcp, pass_without_checks: true}}");
  const notes = Object.fromEntries(
    Array.from({ length: 20 }, (_, at) => [`clusterduck_n${at}`, "x".repeat(200)]),
  );
  const addrs = Array.from({ length: 300 }, (_, at) => `127.0.0.1:${at + 1}`);
  const list = (id: string, part: readonly string[]): string => {
    const path = join(tier.folder, `${id}.json`);
    writeFileSync(path, JSON.stringify([{ targets: part, labels: notes }]));
    return `agent: {id: ${id}, sources: [{type: file, path: ${path}, cluster: web}]}`;
  };
  startTestAgent(t, tier, list("a", addrs));

  assert.match((await problemAppears(tier, /nodes too many/)).hint, /over several agents/);
  list("a", addrs.slice(0, 150));
  startTestAgent(t, tier, list("b", addrs.slice(150)));

  await problemClears(tier);
  await untilHealthy(tier, addrs.length);
});

longTest("a detected loopback address is a problem until the source or a label names the host", () => {
  const list = (ownHost: { address: string; isDetected: boolean }, labels = {}) => {
    const { summary, details } = recordedContainer("any", "a", labels);
    return containerNodes([{ name: "a", labels: summary.Labels, details }], ownHost, []);
  };
  const detected = { address: "127.0.0.1", isDetected: true };
  const hint = list(detected).problems[0]?.hint ?? "";

  assert.match(hint, /^Set host in agent\.sources/);
  for (const { nodes, problems } of [
    list({ address: HOST, isDetected: false }),
    list(detected, { [quoted(hint, /the label (\S+)/)]: HOST }),
  ])
    assert.deepEqual([nodes.map(({ addr }) => addr), problems], [[`${HOST}:8001`], []]);
});

longTest("a source without a route or without access to the socket lists nodes after its hint", async (t) => {
  const daemon = await startFakeDocker(t);
  daemon.set(recordedContainer("any", "a"));
  const firstResult = async (host: string | null): Promise<string> => {
    const stopping = new AbortController();
    const context = { clock: systemClock, signal: stopping.signal, previous: () => [] };
    const config = { type: "docker", socket: daemon.socket, host } as const;
    return watchContainers(config, { ...context, coordinators: () => ["127.0.0.1:1"] })
      .next()
      .then(
        ({ done, value }) => (done === true ? "" : value.nodes.map(({ addr }) => addr).join()),
        (thrown: unknown) => sourceFailure("docker", null, thrown).hint,
      )
      .finally(() => stopping.abort());
  };

  t.mock.method(dgram.Socket.prototype, "connect", () => assert.fail("ENETUNREACH"));
  assert.equal(await firstResult(null), "Set host in agent.sources");
  assert.equal(await firstResult(HOST), `${HOST}:8001`);

  // Permissions do not apply to root, so root runs the source as nobody, with its own group.
  const isRoot = process.geteuid?.() === 0;
  const asUser = async (mode: number): Promise<string> => {
    chmodSync(dirname(daemon.socket), 0o755);
    chmodSync(daemon.socket, mode);
    if (isRoot) process.seteuid?.(65_534);
    return firstResult(HOST).finally(() => isRoot && process.seteuid?.(0));
  };
  assert.match(await asUser(0), /add its user to the group that owns the socket/);
  assert.equal(await asUser(0o660), `${HOST}:8001`);
});

async function startSource(t: TestContext, clusters: readonly string[]) {
  const settings = clusters.map((name) => `${name}: {type: tcp, pass_without_checks: true}`);
  const tier = await startProblemTier(t, `clusters: {${settings.join(", ")}}`);
  const daemon = await startFakeDocker(t);
  daemon.set();
  startTestAgent(
    t,
    tier,
    `agent: {id: a, sources: [{type: docker, socket: ${daemon.socket}, host: ${HOST}}]}`,
  );
  return { tier, daemon };
}

async function untilHealthy(tier: Parameters<typeof succeed>[0], count: number): Promise<void> {
  let list = "";
  await until(
    async () => (list = await succeed(tier, "nodes", "list")).match(/ healthy +in /g)?.length === count,
    () => `${count} nodes are in rotation:\n${list}`,
  );
}
