/**
 * Measures the CPU time to render a load balancer's configuration, initially and after one server changes.
 * Run: node --import tsx test/bench/render.ts [SERVERS...]. Target: 10,000 servers in under 50 ms.
 * CPU time is less sensitive to machine load than wall time. It includes overhead from tsx that the bundles do not
 * have.
 */
import { parseHaproxyConfig } from "../../agent/appliers/haproxy/config-parser.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { nodeKey } from "../../common/model/node.js";
import { toXdsSnapshot } from "../../coordinator/deliver/envoy/snapshot.js";
import type { XdsSnapshot } from "../../coordinator/deliver/envoy/snapshot.js";
import { loadEncoder } from "../../coordinator/deliver/envoy/encode.js";
import { renderBalancer } from "../../coordinator/render/render.js";
import { envoyConfig } from "../support/envoy-golden.js";
import { fakeReplica, nodeRecord } from "../support/fake-replica.js";
import { haproxyConfig } from "../support/haproxy-views.js";
import { nginxConfig } from "../support/nginx-golden.js";
import { percentile, textTable } from "./support/figures.js";

const ROUNDS = 30;
const KINDS: Readonly<Record<string, BalancerConfig>> = {
  haproxy: haproxyConfig(),
  nginx: nginxConfig(),
  envoy: envoyConfig(),
};
const encode = await loadEncoder();
const sizes = process.argv.slice(2).map(Number);
const rows: string[][] = [];

for (const size of sizes.length > 0 ? sizes : [10, 1_000, 10_000])
  for (const [kind, config] of Object.entries(KINDS)) measure(size, kind, config);
console.log(textTable(["servers", "proxy", "first, ms", "change p50", "worst", "parse/encode p50"], rows));

function measure(size: number, kind: string, config: BalancerConfig): void {
  const nodes = Array.from({ length: size }, (_, at) =>
    nodeRecord("web", `10.${at >> 16}.${(at >> 8) & 255}.${at & 255}:8080`, {
      state: at % 50 === 0 ? "down" : "healthy",
      attributes: { weight: (at % 10) + 1, maxconn: 100 },
    }),
  );
  const replica = fakeReplica([config], nodes);
  const renderMs: number[] = [];
  const parseAndEncodeMs: number[] = [];
  let snapshot: XdsSnapshot | null = null;
  for (let round = 0; round <= ROUNDS; round++) {
    const node = nodes[(round * 7) % size];
    if (node !== undefined && round > 0)
      replica.nodes.set(nodeKey(node), { ...node, rotation: { ...node.rotation, place: "out" } });
    let text = "";
    let generation = "";
    renderMs.push(
      cpuMsOf(() => {
        const rendering = renderBalancer(replica.state, config);
        if (rendering.kind === "refused") throw new Error(rendering.problems.join());
        text = rendering.files[0]?.text ?? "";
        generation = rendering.generation;
      }),
    );
    parseAndEncodeMs.push(
      cpuMsOf(() => {
        if (kind === "haproxy") parseHaproxyConfig(text, "all");
        if (kind !== "envoy") return;
        snapshot = toXdsSnapshot(generation, text, snapshot);
        for (const resource of snapshot.resources.endpoints.values()) encode("endpoints", resource);
      }),
    );
  }
  const [first = 0, ...later] = renderMs;
  const figures = [
    first,
    percentile(later, 0.5),
    percentile(later, 1),
    percentile(parseAndEncodeMs.slice(1), 0.5),
  ];
  rows.push([String(size), kind, ...figures.map((ms) => ms.toFixed(1))]);
}

function cpuMsOf(work: () => void): number {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000;
}
