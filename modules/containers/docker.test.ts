import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import type { Clock } from "../../common/async/clock.js";
import { nextTurn } from "../../common/async/next-turn.js";
import { recordedContainer, startFakeDocker, withPorts } from "../../test/support/fake-docker.js";
import { until } from "../../test/support/until.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { DockerApi } from "./docker-api.js";
import { watchContainers } from "./docker.js";
import type { ListedNode, NodeListing } from "../../agent/sources/source.js";

/** Without deadlines, so that a stalled machine cannot fail a test. */
const PATIENT: Clock = { ...systemClock, deadline: () => () => undefined };

type ListOptions = { previous?: readonly ListedNode[]; clock?: Clock; host?: string | null };

async function listOnce(
  t: TestContext,
  socket: string,
  { previous = [], clock = PATIENT, host = "192.0.2.7" }: ListOptions = {},
): Promise<NodeListing> {
  const stopping = new AbortController();
  t.after(() => stopping.abort());
  const context = {
    clock,
    signal: stopping.signal,
    previous: () => previous,
    coordinators: () => ["127.0.0.1:7400"],
  };
  const { value } = await watchContainers({ type: "docker", socket, host }, context).next();
  return value as NodeListing;
}

const addrsOf = ({ nodes }: NodeListing) =>
  Object.fromEntries(
    nodes.map((node) => [
      node.attributes["container"],
      `${node.addr}${node.isRunning === true ? "" : " down"}`,
    ]),
  );
const problemsOf = ({ problems }: NodeListing) => problems.map(({ message, hint }) => `${message} | ${hint}`);

for (const engine of ["docker", "podman"] as const) {
  test(`containers recorded from ${engine} get an address, or a problem that names the label to add`, async (t) => {
    const daemon = await startFakeDocker(t, engine);

    const listing = await listOnce(t, daemon.socket);

    assert.deepEqual(addrsOf(listing), {
      any: "192.0.2.7:8001",
      specific: "198.51.100.2:8003",
      random: engine === "docker" ? "192.0.2.7:32768" : "192.0.2.7:37147",
      "two-networks": "10.78.0.2:80",
      host: "192.0.2.7:8006",
      sidecar: "192.0.2.7:8005",
      paused: "192.0.2.7:8007 down",
      killed: "192.0.2.7:8008 down",
      stopped: "192.0.2.7:8009 down",
      crashed: "192.0.2.7:8010 down",
      restarting: "192.0.2.7:8011 down",
      ...(engine === "podman" ? { "killed-random": "192.0.2.7:37307 down" } : {}),
    });
    assert.deepEqual(listing.nodes[0]?.attributes, { weight: 5, container: "any", instance: "shop/web/1" });
    assert.deepEqual(problemsOf(listing), [
      ...(engine === "docker"
        ? [
            'Container "killed-random" is not a node: it is not running, and its address is unknown | Start the container, or remove it',
          ]
        : []),
      'Container "loopback" is not a node: its port is published only on 127.0.0.1, which other hosts cannot reach | Publish the port on 192.0.2.7, or add the label clusterduck.host=127.0.0.1 if only this host uses it',
      'Container "two-ports" is not a node: it publishes several ports (80, 443) | Add a label such as clusterduck.port=80',
      `Container "unpublished" is not a node: it publishes no TCP port | Publish the port, or add the label clusterduck.network=${engine === "docker" ? "bridge" : "podman"} if all load balancers and coordinators can reach that network`,
    ]);
    assert.deepEqual(
      daemon.requests.filter((request) => !request.startsWith("GET ")),
      [],
    );
  });
}

test("a port that is published on several addresses, or only for IPv6, needs a label", async (t) => {
  const daemon = await startFakeDocker(t);
  const publishedOn = (name: string, ips: readonly string[], labels = {}) => {
    const { summary, details } = recordedContainer("any", name, labels);
    const Ports = { "80/tcp": ips.map((HostIp, at) => ({ HostIp, HostPort: String(9000 + at) })) };
    return { summary, details: { ...details, NetworkSettings: { Ports } } };
  };
  daemon.set(
    publishedOn("a", ["::"]),
    publishedOn("b", ["0.0.0.0", "::"], { "clusterduck.host": "2001:db8::7" }),
    publishedOn("c", ["10.0.0.1", "10.0.0.2"]),
    publishedOn("d", ["10.0.0.1", "10.0.0.2"], { "clusterduck.host": "10.0.0.2" }),
    publishedOn("e", ["127.0.0.1", "10.0.0.3"]),
  );

  const listing = await listOnce(t, daemon.socket);

  assert.deepEqual(addrsOf(listing), { b: "[2001:db8::7]:9001", d: "10.0.0.2:9001", e: "10.0.0.3:9001" });
  assert.match(
    problemsOf(listing).join("\n"),
    /^Container "a".*only on ::.*clusterduck\.host.*\nContainer "c".*clusterduck\.host=10\.0\.0\.1$/,
  );
});

test("with local coordinators the address is on loopback, which is a problem only if there are other hosts", async (t) => {
  const daemon = await startFakeDocker(t);
  daemon.set(recordedContainer("any", "a"), recordedContainer("loopback", "b"));

  const listing = await listOnce(t, daemon.socket, { host: null });

  assert.deepEqual(addrsOf(listing), { a: "127.0.0.1:8001", b: "127.0.0.1:8002" });
  assert.deepEqual(
    listing.problems.map(({ needsOtherHosts }) => needsOtherHosts),
    [true, true],
  );
});

test("a bad label affects only its container", async (t) => {
  const daemon = await startFakeDocker(t);
  const cases = [
    ["cluster", "a/b", /clusterduck\.cluster="a\/b" is not a valid name/],
    ["cluster", "", /is not a valid name/],
    ["port", "http", /clusterduck\.port="http" is not a port/],
    ["port", "65536", /is not a port/],
    ["port", "81", /does not publish port 81/],
    ["port", "8001", /clusterduck\.port=80, the port inside/],
    ["network", "nope", /no address in network "nope".*clusterduck\.network=bridge/],
    ["host", "0.0.0.0", /is not a valid host/],
    ["host", "a b", /is not a valid host/],
    ["instance", "", /is empty/],
    ["weight", "heavy", /Invalid attribute "weight"/],
    ["weight", "-1", /Invalid attribute "weight"/],
    ["comment", "x\nserver other 10.0.0.1:80", /must not contain a line break/],
    ["comment", "x".repeat(10_000), /the limit is 8192/],
    ["a b", "1", /not a valid attribute name/],
    ["addr", "10.0.0.1:80", /Invalid attribute "addr"/],
  ] as const;
  const good = recordedContainer("random", "007", {
    "clusterduck.backup": "true",
    "clusterduck.rack": "007",
  });
  for (const [label, value, expected] of cases) {
    daemon.set(recordedContainer("any", "bad", { [`clusterduck.${label}`]: value }), good);

    const listing = await listOnce(t, daemon.socket);

    assert.deepEqual(
      listing.nodes.map(({ attributes }) => attributes),
      [{ backup: true, rack: "007", container: "007", instance: "007" }],
    );
    assert.match(problemsOf(listing).join(), expected);
  }
});

test("a node keeps its address through a crash and a recreation, and then follows its instance", async (t) => {
  const daemon = await startFakeDocker(t);
  const labels = { "clusterduck.instance": "one" };
  let previous: readonly ListedNode[] = [];
  const after = async (...containers: readonly (readonly [recorded: string, name: string])[]) => {
    daemon.set(...containers.map(([recorded, name]) => recordedContainer(recorded, name, labels)));
    const listing = await listOnce(t, daemon.socket, { previous });
    previous = listing.nodes;
    assert.deepEqual(listing.problems, []);
    return addrsOf(listing);
  };

  assert.deepEqual(await after(["created", "old"]), {});
  assert.deepEqual(await after(["random", "old"]), { old: "192.0.2.7:32768" });
  assert.deepEqual(await after(["killed-random", "old"]), { old: "192.0.2.7:32768 down" });
  assert.deepEqual(await after(["killed-random", "old"], ["created", "new"]), {
    old: "192.0.2.7:32768 down",
  });
  assert.deepEqual(await after(["created", "new"]), { old: "192.0.2.7:32768 down" });
  assert.deepEqual(await after(["killed-random", "old"], ["any", "new"]), { new: "192.0.2.7:8001" });
  assert.deepEqual(await after(), {});
});

test("a stopped container leaves when one of any cluster takes its address, and one-off containers are ignored", async (t) => {
  const daemon = await startFakeDocker(t);
  const successor = (cluster: string) =>
    recordedContainer("host", "new", { "clusterduck.port": "8008", "clusterduck.cluster": cluster });
  for (const cluster of ["web", "other"]) {
    daemon.set(
      recordedContainer("killed", "a-old"),
      successor(cluster),
      recordedContainer("any", "run", { "com.docker.compose.oneoff": "True" }),
    );

    const listing = await listOnce(t, daemon.socket);

    assert.deepEqual([addrsOf(listing), listing.problems], [{ new: "192.0.2.7:8008" }, []]);
  }
});

test("running containers with the same address or instance are reported", async (t) => {
  const daemon = await startFakeDocker(t);
  const labels = { "clusterduck.instance": "one" };
  daemon.set(
    recordedContainer("any", "a", labels),
    recordedContainer("any", "b"),
    recordedContainer("random", "c", labels),
  );

  const listing = await listOnce(t, daemon.socket);

  assert.deepEqual(Object.keys(addrsOf(listing)), ["a", "c"]);
  assert.match(
    problemsOf(listing).join("\n"),
    /"a" and "b" have the same address.*\n.*"a" and "c" have the same instance/,
  );
});

test("a container that the daemon cannot inspect keeps its node, and the others are listed", async (t) => {
  const daemon = await startFakeDocker(t);
  daemon.set(recordedContainer("any", "a"));
  const { nodes: previous } = await listOnce(t, daemon.socket);
  daemon.set(recordedContainer("any", "a"), recordedContainer("random", "b"));
  daemon.intercept = (path, response) => path.includes("id-a") && Boolean(response.writeHead(500).end());

  const listing = await listOnce(t, daemon.socket, { previous });

  assert.deepEqual(
    listing.nodes.map(({ isRunning }) => isRunning),
    [true, undefined],
  );
  assert.match(problemsOf(listing).join(), /"a" cannot be inspected.*status 500/);
});

// The version ranges other than the recorded ones are from Docker's API documentation.
test("the API version is the newest that both sides support", async (t) => {
  const daemon = await startFakeDocker(t);
  daemon.set();
  for (const [version, expected] of [
    [{ ApiVersion: "1.24" }, "1.24"],
    [{ ApiVersion: "1.52", MinAPIVersion: "1.44" }, "1.52"],
    [{ ApiVersion: "1.60", MinAPIVersion: "1.44" }, "1.52"],
    [{ ApiVersion: "1.100", MinAPIVersion: "1.60" }, "1.60"],
  ] as const) {
    daemon.version = version;
    await listOnce(t, daemon.socket);
    assert.equal(daemon.requests.at(-1), `GET /v${expected}/containers/json`);
  }
  daemon.version = { ApiVersion: "1.23" };
  await assert.rejects(listOnce(t, daemon.socket), /API version 1\.23, but at least 1\.24/);
});

test("an unusable reply is an error that does not quote it, never an empty list", async (t) => {
  const daemon = await startFakeDocker(t);
  const cases: readonly (readonly [(response: ServerResponse) => unknown, RegExp])[] = [
    [
      (response) => response.end("<html>secret"),
      /returned a reply that is not in the format of the Docker API$/,
    ],
    [(response) => response.end("null"), /not in the format/],
    [(response) => response.end('[{"Id":"../x"}]'), /not in the format/],
    [(response) => response.writeHead(403).end("[]"), /HTTP status 403/],
    [(response) => response.end(Buffer.alloc(17 * 2 ** 20, " ")), /more than 16 MiB/],
    [(response) => response.socket?.end("garbage\r\n\r\n"), /the connection failed/],
    [(response) => response.write("[", () => response.destroy()), /the connection failed/],
  ];
  for (const [reply, expected] of cases) {
    daemon.intercept = (path, response) => path === "/containers/json" && (reply(response), true);
    await assert.rejects(listOnce(t, daemon.socket), expected);
  }
  await assert.rejects(listOnce(t, `${daemon.socket}x`), /the socket does not exist/);
});

test("a daemon that hangs times out, also in the middle of a reply", async (t) => {
  for (const start of ["", "["]) {
    const daemon = await startFakeDocker(t);
    const clock = new VirtualClock();
    daemon.intercept = (path, response) =>
      path === "/containers/json" && (start === "" || response.write(start), true);
    const rejected = assert.rejects(listOnce(t, daemon.socket, { clock }), /did not respond within 10/);
    await until(() => daemon.requests.length === 3, "the list is requested");

    await clock.advance(60_000);

    await rejected;
  }
});

test("a container's labels become tags if clusterduck.tag_labels names their prefix", async (t) => {
  const daemon = await startFakeDocker(t, "docker");
  const labels = { "traefik.enable": "true", "traefik.http.routers.a.rule": "Host(`a`, `b`)", other: "x" };
  daemon.set(
    recordedContainer("any", "a", { ...labels, "clusterduck.tag_labels": "traefik." }),
    recordedContainer("random", "b", labels),
  );

  const { nodes } = await listOnce(t, daemon.socket);

  assert.deepEqual(
    nodes.map(({ tags }) => tags),
    [["traefik.enable=true", "traefik.http.routers.a.rule=Host(`a`, `b`)"], undefined],
  );
});

test("the events of Docker and Podman that can change a node are noticed, and the others are not", async (t) => {
  const relevant = ["container die", "container died", "container remove", "network disconnect", "pod stop"];
  for (const event of [
    ...relevant,
    "container exec_died",
    "container health_status: healthy",
    "image pull",
  ]) {
    const daemon = await startFakeDocker(t);
    const [Type, Action] = event.split(" ");
    const api = new DockerApi(daemon.socket, PATIENT, t.signal);
    const seen = { hasEvent: false, hasEnded: false };
    await api.negotiate();
    await api.subscribe({
      onEvent: () => void (seen.hasEvent = true),
      onEnd: () => void (seen.hasEnded = true),
    });

    daemon.emit({ Type, Action });
    await nextTurn();
    await daemon.stop();

    await until(() => seen.hasEnded, "the stream ends");
    assert.equal(seen.hasEvent, relevant.includes(event), event);
  }
});

test("a container loses its address when it stops, is disconnected, or the owner of its network stops", async (t) => {
  const daemon = await startFakeDocker(t);
  const { summary, details } = recordedContainer("any", "sidecar");
  const owner = recordedContainer("stopped", "owner");
  daemon.set(
    ...["paused", "killed", "restarting"].map((name) => recordedContainer(name, name)),
    withPorts(recordedContainer("any", "disconnected"), {}),
    { summary, details: { ...details, HostConfig: { NetworkMode: "container:id-owner" } } },
    { ...owner, summary: { ...owner.summary, Labels: {} } },
  );

  const listing = await listOnce(t, daemon.socket);

  assert.deepEqual(
    Object.fromEntries(
      listing.nodes.map(({ attributes, isStopped }) => [attributes["container"], isStopped]),
    ),
    { paused: undefined, killed: true, restarting: true, sidecar: true },
  );
  assert.match(problemsOf(listing).join(), /"disconnected" is not a node/);
});

test("Traefik's port labels follow the published ports, and an unreachable port is reported", async (t) => {
  const daemon = await startFakeDocker(t);
  const labels = {
    "clusterduck.port": "80",
    "clusterduck.tag_labels": "traefik.",
    "traefik.http.routers.a.middlewares": "elsewhere@docker,b@file",
    "traefik.http.services.a.loadbalancer.healthcheck.path": "/up",
    "traefik.http.services.a.loadbalancer.healthcheck.port": "81",
    "traefik.http.services.a.loadbalancer.server.port": "9080",
    "traefik.http.services.b.loadbalancer.server.port": "22",
    "traefik.tcp.services.c.loadBalancer.server.port": "81",
    "traefik.udp.services.d.loadbalancer.server.port": "81",
  };
  const ports = { "80/tcp": 9080, "81/tcp": 9081, "81/udp": 9082 };
  daemon.set(withPorts(recordedContainer("any", "a", labels), ports), recordedContainer("host", "b", labels));

  const listing = await listOnce(t, daemon.socket);

  assert.deepEqual(
    listing.nodes.map(({ tags }) => tags?.map((tag) => tag.split("=")[1]).join(" ")),
    ["elsewhere@docker,b@file 9080 0 9081 9082", "elsewhere@docker,b@file /up 81 9080 22 81 81"],
  );
  assert.match(
    problemsOf(listing).join("\n"),
    /^Container "a".*healthcheck\.port=81.*\nContainer "a".*server\.port=22.*$/,
  );
});
