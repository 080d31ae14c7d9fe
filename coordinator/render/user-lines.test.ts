/**
 * Takes every setting that the renderers generate, and gives it another value in each place for the user's lines. Either
 * that value must apply wherever the generated one did, or `config validate` must name the line. The readers below follow
 * the proxies' rules of inheritance, and share no code with the renderers.
 */
import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../common/config/load.js";
import { lineWarnings } from "../../common/config/proxies/lines/line-warnings.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { clusterSlice, nodeSlice, viewOf } from "../../test/support/haproxy-views.js";
import { renderedText } from "../../test/support/rendered-proxy.js";
import type { BalancerView } from "./balancer-view.js";

const TLS = "ssl crt /a.pem";
const CLUSTERS = {
  web: ["type: http", `bind: ":1 ${TLS} accept-proxy"`],
  site: ["type: http", "bind: 2, routes: [{path: /a, cluster: site, strip_prefix: true}]"],
  rpc: ["type: grpc", `bind: ":3 ${TLS}"`],
  db: ["type: redis, failover: auto, health_checks: [{type: info}]", "bind: 4, role: primary"],
  queue: ["type: tcp", `bind: ":5 ${TLS} alpn mqtt"`],
} as const;
const KEYS = {
  haproxy: ["", "algorithm: leastconn, slow_start: 5s, check: true, agent_check: 5557"],
  nginx: ["", "algorithm: source"],
} as const;

type Place = "global" | "defaults" | "options" | "frontend";
/** A value in force in one section, block or server. `line` is how a user would write it. */
type Setting = { readonly scope: string; readonly key: string; readonly line: string; readonly place: Place };

for (const [type, settingsOf] of [
  ["haproxy", haproxySettings],
  ["nginx", nginxSettings],
] as const) {
  for (const [name, keys] of Object.keys(CLUSTERS).flatMap((each) =>
    KEYS[type].map((keys) => [each, keys] as const),
  )) {
    test(`${type}, cluster ${name}, ${keys || "default keys"}: a user's line takes effect or gets a warning`, () => {
      const { config, view } = setUp(type, name as keyof typeof CLUSTERS, keys);
      const generated = settingsOf(renderedText(view));
      const silent: string[] = [];

      for (const { key, line, place } of new Map(
        generated.map((each) => [`${each.key} ${each.place}`, each]),
      ).values()) {
        const own = otherValue(line);
        for (const wider of own === null
          ? []
          : new Set<Place>([place, place === "global" ? place : "defaults"])) {
          // nginx's upstreams inherit nothing.
          if (type === "nginx" && place === "options" && wider !== place) continue;
          const balancer = withLine(view.balancer, wider, `${own}${type === "nginx" ? ";" : ""}`);
          const after = settingsOf(renderedText({ ...view, balancer })).filter((each) => each.key === key);
          const warnings = lineWarnings({ ...config, balancers: { lb: balancer } });

          const lost = generated
            .filter((each) => each.key === key && each.place === place && !each.scope.endsWith("-not-found"))
            .filter(({ scope }) => !after.some((each) => each.scope === scope && each.line === own));
          const word =
            key
              .replace(/_set_header .*/, "")
              .split(" ")
              .at(-1) ?? "";
          if (lost.length > 0 && !warnings.some((warning) => warning.split(" in ")[0]?.includes(word)))
            silent.push(`"${own}" in ${wider} is overridden in ${lost.map(({ scope }) => scope).join(", ")}`);
        }
      }

      assert.ok(generated.some(({ key, place }) => place === "frontend" && key.includes("timeout")));
      assert.deepEqual(silent, []);
      assert.deepEqual(lineWarnings(config), []);
    });
  }
}

test("a line in a conditional block, which HAProxy may skip, removes no generated line, and gets a warning", () => {
  const { config, view } = setUp("haproxy", "web", "");
  const lines = ["option forwardfor header X-Client", "default-server ca-file /own.pem"];
  const defaultsOptions = [".if defined(UNSET)", ...lines, ".endif", "balance source"];
  const balancer = { ...view.balancer, defaultsOptions };

  const text = renderedText({ ...view, balancer });

  assert.match(text, /^ {2}option forwardfor$/m);
  assert.match(text, /ca-file @system-ca/);
  assert.doesNotMatch(text, /balance roundrobin/);
  assert.equal(lineWarnings({ ...config, balancers: { lb: balancer } }).length, lines.length);
});

function setUp(type: string, name: keyof typeof CLUSTERS, keys: string) {
  const [cluster, frontend] = CLUSTERS[name];
  const text = `clusters: {${name}: {${cluster}}}
balancers: {lb: {type: ${type}, mode: file, clusters: [${name}], frontends: {${name}: {${frontend}}}, ${keys}}}`;
  const config = parseConfigText(text, "a.yaml", {}).replicated;
  const [balancer, clusterType] = [config.balancers["lb"], config.clusters[name]?.type];
  assert.ok(balancer && clusterType);
  const secure = { attributes: { ssl: true, verifyhost: "a.test" } };
  const nodes = [nodeSlice("a.test:1", secure), nodeSlice("b.test:1", secure), nodeSlice("unix:/a.sock")];
  const slice = clusterSlice(nodes, { name, type: clusterType, ...(name === "db" && { patienceMs: 9_000 }) });
  const view: BalancerView = viewOf(balancer, [slice]);
  return { config, view };
}

function withLine(balancer: BalancerConfig, place: Place, line: string): BalancerConfig {
  const field = { global: "globalOptions", defaults: "defaultsOptions", options: "backendOptions" };
  if (place !== "frontend") return { ...balancer, [field[place]]: [line] };
  const frontends = Object.entries(balancer.frontends).map(
    ([name, each]) => [name, { ...each, options: [line] }] as const,
  );
  return { ...balancer, frontends: Object.fromEntries(frontends) };
}

/** The same setting with a value that no renderer generates. Null if the setting can have no other. */
function otherValue(line: string): string | null {
  if (/on-marked-down/.test(line)) return null;
  if (line.startsWith("mode ")) return line === "mode tcp" ? "mode http" : "mode tcp";
  if (line.startsWith("option "))
    return line === "option forwardfor" ? `${line} if-none` : `no ${line.split(" ", 2).join(" ")}`;
  if (/^default-server \S+$/.test(line)) return line.replace(" ", " no-");
  const kept = /^(timeout|default-server|\w+_set_header) /.test(line) ? 2 : 1;
  return [...line.split(" ").slice(0, kept), "77"].join(" ");
}

/** Rules add up instead of replacing each other, and these server parameters come from the nodes' own attributes. */
const HAPROXY_SKIPPED =
  /^(bind|http-request|use_backend|setenv|default-server (ssl|verifyhost|sni|check-sni))$/;

function haproxySettings(text: string): readonly Setting[] {
  type Lines = Map<string, string>;
  const sections = new Map<string, Lines>();
  let [defaults, current, section]: [Lines, Lines, string] = [new Map(), new Map(), ""];
  const parametersOf = (words: readonly string[]) =>
    [...words.join(" ").matchAll(/(?:no-)?(ssl|check|agent-check)(?= |$)|(\S+) \S+/g)].map(
      ([all, flag, name]) => [`default-server ${flag ?? name}`, `default-server ${all}`] as const,
    );
  for (const line of text.split("\n").filter((each) => /^\s*[a-z]/.test(each))) {
    const words = line.trim().split(" ");
    if (!line.startsWith(" ")) {
      section = line;
      sections.set(line, (current = new Map(line === "global" ? [] : defaults)));
      if (line === "defaults") defaults = current;
    } else if (words[0] === "server") {
      const inherited = [...current].filter(([key]) => key.startsWith("default-server"));
      sections.set(
        `server ${words[1]} of ${section}`,
        new Map([...inherited, ...parametersOf(words.slice(3))]),
      );
    } else if (words[0] === "default-server") {
      for (const [key, value] of parametersOf(words.slice(1))) current.set(key, value);
    } else current.set(/^(?:no )?((?:timeout |option )?\S+)/.exec(line.trim())?.[1] ?? "", line.trim());
  }
  const places: Readonly<Record<string, Place>> = {
    global: "global",
    defaults: "defaults",
    frontend: "frontend",
  };
  return [...sections].flatMap(([scope, lines]) =>
    [...lines]
      .filter(([key]) => !HAPROXY_SKIPPED.test(key))
      .map(([key, line]) => ({ scope, key, line, place: places[scope.split(" ")[0] ?? ""] ?? "options" })),
  );
}

/** The structure of the file, which is not a setting. */
const NGINX_SKIPPED =
  /^(include|listen|server|server_name|return|\w+_pass|recursive_error_pages|worker_connections)$/;

function nginxSettings(text: string): readonly Setting[] {
  type Block = { readonly name: string; readonly lines: string[]; readonly parent?: Block };
  const blocks: Block[] = [{ name: "main", lines: [] }];
  let current = blocks[0];
  for (const [, words = "", end] of text
    .replaceAll(/(^| )# .*$/gm, "")
    .matchAll(/\s*((?:"[^"]*"|[^;{}"])*)([;{}])/g)) {
    assert.ok(current);
    if (end === ";") current.lines.push(words);
    else if (end === "}") current = current.parent;
    else blocks.push((current = { name: words.trim(), lines: [], parent: current }));
  }
  const nameOf = (line: string): string => line.split(" ")[0] ?? "";
  const inForce = ({ name, lines, parent }: Block): readonly string[] => {
    const inherited =
      parent === undefined || parent.name === "main" || name.startsWith("upstream") ? [] : inForce(parent);
    return [...inherited.filter((line) => !lines.map(nameOf).includes(nameOf(line))), ...lines];
  };
  return blocks.flatMap((block) => {
    const { name, parent } = block;
    // With routes, `location /` only selects another location.
    if (/^(map|if|events|stream|http)\b/.test(name) || block.lines.includes("return 418")) return [];
    const place = parent === undefined ? "global" : name.startsWith("upstream") ? "options" : "frontend";
    return inForce(block)
      .filter((line) => !NGINX_SKIPPED.test(nameOf(line)))
      .map((line) => ({
        scope: name,
        key: /^\w+_set_header \S+/.exec(line)?.[0] ?? nameOf(line),
        line,
        place,
      }));
  });
}
