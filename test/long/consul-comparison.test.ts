/** Sends the same requests to an agent and to a real Consul with equal services, and compares the responses. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { uuidOf } from "../../modules/discovery/consul/instance.js";
import { mapValues } from "../../common/map-values.js";
import { compareText } from "../../common/text/compare-text.js";
import { atEnd } from "../support/at-end.js";
import { catalogClusterOf, startConsulApi } from "../support/consul-api.js";
import { startCoordinatorProgram } from "../support/coordinator-program.js";
import { freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { startRealConsul } from "../support/real-consul.js";
import type { RealConsul } from "../support/real-consul.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

/** The intended differences, by the end of a field's path. docs/how-to/consul.md lists them for users. */
const DIFFERENT_FIELDS: Readonly<Record<string, RegExp>> = {
  "only the header has an index": /\.(Create|Modify)Index$/,
  "a check reports rotation, not one kind of health check": /\.(Type|Output|Notes)$/,
  "an empty map is never null": /\.(Meta|NodeMeta) is \{\} for null$/,
  "responses come from the agent's memory": /^headers\.(x-consul-effective-consistency|x-cache|age)$/,
  "responses are neither compressed nor cacheable": /headers\.(vary|cache-control|x-content-type-options)$/,
  "a refusal has no index": /^refusal\.headers\.x-consul-/,
  "the agent describes itself":
    /^body\.(DebugConfig|Coord|Stats|Meta|Member|Config\.(NodeID|Revision|Server))\b/,
};

/** The requests that get another status on purpose: the path, Consul's status and ours. */
const DIFFERENT_STATUSES = [
  ["health/service/web?filter=Service.Port==1", 200, 400],
  ["health/state/sleepy", 200, 400],
  ["kv/missing", 404, 501],
  ["session/list", 200, 501],
] as const;

const SERVICE_PATHS = ["catalog/service", "health/service", "health/checks"];
const LIST_PATHS = [
  "catalog/services",
  "catalog/nodes",
  "health/state/any",
  ...SERVICE_PATHS.map((path) => `${path}/web`),
];
const PARAMETERS = [
  ...["", "passing", "passing=1", "passing=true", "passing=false", "passing=0", "passing=maybe"],
  ...["tag=public", "tag=canary", "tag=CANARY", "tag=public&tag=canary", "tag=canary&tag=missing"],
  ...["node-meta=rack:r1", "node-meta=rack:R1", "node-meta=rack:r1&node-meta=version:2", "node-meta=rack"],
  ...["passing&tag=public&node-meta=rack:r1", "stale", "consistent", "stale&consistent", "cached", "pretty"],
  ...["dc=dc1", "dc=", "dc=elsewhere", "near=_agent", "token=unused", "unknown=1"],
  ...[
    "index=0",
    "index=1",
    "index=",
    "index=-1",
    "index=soon",
    "wait=5s",
    "wait=1m30s",
    "wait=5",
    "wait=soon",
  ],
];
const REQUESTS = [
  ...["agent/self", "status/leader", "catalog/datacenters"],
  ...["passing", "warning", "critical", ""].map((state) => `health/state/${state}`),
  ...SERVICE_PATHS.flatMap((path) => ["plain", "WEB", "missing", ""].map((name) => `${path}/${name}`)),
  ...LIST_PATHS.flatMap((path) => PARAMETERS.map((parameters) => `${path}?${parameters}`)),
];

type Instance = {
  readonly service: "web" | "plain";
  readonly port: number;
  readonly state: "passing" | "critical" | "maintenance";
  readonly tags?: readonly string[];
  readonly meta?: Readonly<Record<string, string | number>>;
};
const CLUSTER_TAGS = { web: ["public"], plain: [] } as const;

type Json = Readonly<Record<string, unknown>>;
type Reply = { readonly status: number } & Json;

test("the agent responds as Consul does", async (t) => {
  needProgram("consul");
  const instances: readonly Instance[] = [
    { service: "web", port: await startServer(t), state: "passing", meta: { rack: "r1", weight: 3 } },
    { service: "web", port: await startServer(t), state: "passing", tags: ["canary"], meta: { rack: "r2" } },
    { service: "web", port: await freePort(), state: "critical", meta: { rack: "r1", version: "2" } },
    { service: "web", port: await startServer(t), state: "maintenance", tags: ["canary"] },
    { service: "plain", port: await startServer(t), state: "passing" },
  ];
  const consul = await startRealConsul();
  atEnd(t, consul.stop);
  for (const instance of instances) await register(consul, instance);
  const ours = await startClusterduck(t, instances);

  await t.test("statuses, headers and fields differ only as intended", async () => {
    const found: string[] = [];
    const seen = new Set<string>();
    for (const path of REQUESTS) {
      for (const { field, detail } of differences(await read(consul.url, path), await read(ours, path), "")) {
        const intended = Object.entries(DIFFERENT_FIELDS).find(([, pattern]) => pattern.test(field));
        if (intended === undefined) found.push(`${path}: ${field}: ${detail}`);
        else seen.add(intended[0]);
      }
    }

    assert.equal(found.length, 0, found.join("\n"));
    assert.deepEqual([...seen].sort(), Object.keys(DIFFERENT_FIELDS).sort());
  });

  await t.test("what the agent does not offer is refused", async () => {
    for (const [path, ...statuses] of DIFFERENT_STATUSES)
      assert.deepEqual(
        [(await read(consul.url, path)).status, (await read(ours, path)).status],
        statuses,
        path,
      );
  });

  await t.test("a blocking query that times out repeats its index and body", async () => {
    for (const url of [consul.url, ours]) {
      for (const path of SERVICE_PATHS) {
        const first = await fetch(`${url}/v1/${path}/web`);
        const index = first.headers.get("x-consul-index");

        const second = await fetch(`${url}/v1/${path}/web?index=${index}&wait=20ms`);

        assert.equal(second.headers.get("x-consul-index"), index, `${url} ${path}`);
        assert.deepEqual(await second.json(), await first.json());
      }
    }
  });

  await t.test("the same changes move the same indexes", async (subtest) => {
    const api = await startConsulApi(subtest);
    const paths = LIST_PATHS.map((path) => path.replace("/web", "/moving"));
    const indexesAt = (url: string) =>
      Promise.all(
        paths.map(async (path) => (await fetch(`${url}/v1/${path}`)).headers.get("x-consul-index")),
      );
    const movedBy = async (url: string, change: () => unknown): Promise<readonly string[]> => {
      const before = await indexesAt(url);
      await change();
      const after = await indexesAt(url);
      return paths.filter((_, at) => Number(after[at]) > Number(before[at]));
    };
    type Change = { isInRotation?: boolean; tags?: string[]; weight?: number } | null;
    const put = (Node: string, node: Change) =>
      node === null
        ? consul.put("catalog/deregister", { Node })
        : consul.put("catalog/register", {
            Node,
            Address: "127.0.0.1",
            Service: {
              Service: "moving",
              Tags: node.tags,
              Weights: { Passing: node.weight ?? 1, Warning: 1 },
            },
            // Consul 1.7 moves the index of all checks for any write of one, even without a change.
            Check:
              node.weight !== undefined
                ? undefined
                : {
                    Name: "up",
                    ServiceID: "moving",
                    ServiceName: "moving",
                    ServiceTags: node.tags,
                    Status: node.isInRotation === false ? "critical" : "passing",
                  },
          });
    const publish = (node: Change) =>
      api.publish({ moving: catalogClusterOf({ "a:1": { tags: ["x"] }, ...(node && { "b:1": node }) }) });
    await put("a", { tags: ["x"] });
    publish(null);

    for (const node of [{}, { isInRotation: false }, {}, { weight: 2 }, { tags: ["x"] }, null])
      assert.deepEqual(
        await movedBy(`http://127.0.0.1:${api.port}`, () => publish(node)),
        await movedBy(consul.url, () => put("b", node)),
        JSON.stringify(node),
      );
  });
});

/** Lists every field in which the two values differ. */
function differences(theirs: unknown, ours: unknown, field: string): { field: string; detail: string }[] {
  if (isDeepStrictEqual(theirs, ours)) return [];
  if (isObject(theirs) && isObject(ours) && Array.isArray(theirs) === Array.isArray(ours)) {
    const keys = [...new Set([...Object.keys(theirs), ...Object.keys(ours)])];
    return keys.flatMap((key) => differences(theirs[key], ours[key], field === "" ? key : `${field}.${key}`));
  }
  const suffix = theirs === null && isDeepStrictEqual(ours, {}) ? " is {} for null" : "";
  return [
    { field: field + suffix, detail: `Consul ${JSON.stringify(theirs)}, ours ${JSON.stringify(ours)}` },
  ];
}

/** Reads a response, without what differs between any two servers: ports, times, index values and error texts. */
async function read(url: string, path: string): Promise<Reply> {
  const response = await fetch(`${url}/v1/${path}`, { headers: { "Accept-Encoding": "identity" } });
  const text = await response.text();
  const headers = Object.fromEntries(response.headers);
  for (const name of ["date", "connection", "keep-alive", "content-length", "transfer-encoding"])
    delete headers[name];
  if (/^[1-9]\d*$/.test(headers["x-consul-index"] ?? "")) headers["x-consul-index"] = "positive";
  const { status } = response;
  if (!response.ok) return { status, refusal: { headers } };
  const body: unknown = JSON.parse(text);
  if (typeof body === "string") return { status, headers, body: body.replace(/:\d+$/, ":PORT") };
  return { status, headers, body: path.startsWith("agent/") ? body : comparable(body) };
}

/** Drops Consul's own node and service. Sorts the rest, because Consul promises no order. */
function comparable(body: unknown): unknown {
  if (Array.isArray(body))
    return body
      .filter((entry) => nodeOf(entry) !== "consul")
      .sort((a, b) => compareText(nodeOf(a), nodeOf(b)));
  const services = Object.entries(body as Record<string, string[]>).filter(([name]) => name !== "consul");
  return Object.fromEntries(services.map(([name, tags]) => [name, tags.sort()]));
}

function nodeOf(entry: unknown): string {
  return isObject(entry) ? nodeOf(entry["Node"]) : String(entry);
}

function isObject(value: unknown): value is Json {
  return typeof value === "object" && value !== null;
}

/**
 * Registers with Consul's agent, so that Consul fills in the service and its check. Then moves both to a Consul node of
 * their own, because that is how the agent presents a node.
 */
async function register(consul: RealConsul, instance: Instance): Promise<void> {
  const { service, port, state, tags = [], meta: attributes } = instance;
  const meta = attributes && mapValues(attributes, String);
  const id = `${service}:127.0.0.1:${port}`;
  await consul.put("agent/service/register", {
    ID: id,
    Name: service,
    Address: "127.0.0.1",
    Port: port,
    Tags: [...CLUSTER_TAGS[service], ...tags],
    Meta: meta,
    Weights: { Passing: Number(meta?.["weight"] ?? 1), Warning: 1 },
    Check: state === "maintenance" ? undefined : { TTL: "1h", Status: state },
  });
  if (state === "maintenance") await consul.put(`agent/service/maintenance/${id}?enable=true`, {});
  const { Node, Service, Checks } = await until(async () => {
    const response = await fetch(`${consul.url}/v1/health/service/${service}`);
    const entries = (await response.json()) as readonly { Node: Json; Service: Json; Checks: Json[] }[];
    return entries.find((entry) => entry.Service["ID"] === id && entry.Checks.length === 2) ?? null;
  }, `Consul lists ${id}`);
  await consul.put(`agent/service/deregister/${id}`, {});
  await consul.put("catalog/register", {
    ID: uuidOf(id),
    Node: id,
    Address: Node["Address"],
    TaggedAddresses: Node["TaggedAddresses"],
    NodeMeta: meta,
    Service,
    Check: { ...Checks.find((check) => check["ServiceID"] === id), Node: id },
  });
}

/** Returns the URL of the API once every node is in its state. */
async function startClusterduck(t: TestContext, instances: readonly Instance[]): Promise<string> {
  const clusterOf = (name: Instance["service"]): Json => ({
    type: "tcp",
    tags: CLUSTER_TAGS[name],
    // The long timeout keeps a stall of the machine from failing a node.
    health_checks: [{ type: "tcp", every: "200ms", timeout: "30s" }],
    nodes: instances
      .filter(({ service }) => service === name)
      .map(({ port, tags, meta }) => ({ addr: `127.0.0.1:${port}`, tags, ...meta })),
  });
  const port = await freePort();
  const config = {
    clusters: { web: clusterOf("web"), plain: clusterOf("plain") },
    coordinator: { id: "c1", data_dir: "data", listen: `127.0.0.1:${await freePort()}`, http: "127.0.0.1:0" },
    agent: { id: "consul", state_dir: "agent", dns: false, http: false, consul_api: port },
  };
  const { control } = await startCoordinatorProgram(t, JSON.stringify(config), undefined, [], ["--dev"]);
  const url = `http://127.0.0.1:${port}`;
  const untilPassing = (count: number): Promise<unknown> =>
    until(async () => {
      const { body } = await read(url, "health/state/passing").catch(() => ({ body: null }));
      return Array.isArray(body) && body.length === count;
    }, `${count} nodes are passing`);
  await untilPassing(instances.filter(({ state }) => state !== "critical").length);
  for (const each of instances.filter(({ state }) => state === "maintenance")) {
    const node = { cluster: each.service, addr: `127.0.0.1:${each.port}` };
    await control.setNodeIntent({ node, intent: "maintenance" });
  }
  await untilPassing(instances.filter(({ state }) => state === "passing").length);
  return url;
}

async function startServer(t: TestContext): Promise<number> {
  const server = await startWebServer();
  atEnd(t, () => server.stop());
  return server.port;
}
