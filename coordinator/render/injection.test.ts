/** Untrusted node data must stay a plain value in every output format, and never inject directives. */
import assert from "node:assert/strict";
import { test } from "node:test";

import type { JsonValue } from "../../common/config/json.js";
import { envoyConfig } from "../../test/support/envoy-golden.js";
import { clusterSlice, haproxyConfig, nodeSlice, viewOf } from "../../test/support/haproxy-views.js";
import { nginxConfig } from "../../test/support/nginx-golden.js";
import { fc, runs } from "../../test/support/properties.js";
import type { NodeAttributes } from "../../common/model/node.js";
import { booleanOf, integerOf } from "./attribute-values.js";
import type { BalancerView, ClusterSlice, NodeSlice } from "./balancer-view.js";
import { renderEnvoy } from "./envoy/render.js";
import { renderHaproxy } from "./haproxy/render.js";
import { SERVER_PARAMETERS } from "./haproxy/attributes.js";
import { renderNginx } from "./nginx/render.js";
import type { Rendering } from "./rendering.js";
import { renderTemplate } from "./template/render.js";

/** Directives split into words, as the proxy's own parser would split them. */
type Directives = readonly (readonly string[])[];

type Format = {
  readonly render: (view: BalancerView) => Rendering;
  readonly view: (cluster: ClusterSlice) => BalancerView;
  readonly read: (text: string) => Directives;
  /** Attributes that the node needs so that the hostile value is rendered at all. */
  readonly attributes?: NodeAttributes;
};

const frontends = { web: { bind: ["127.0.0.1:18080"], options: [] } };
const TEMPLATE =
  "{% for node in cluster.nodes %}server {{ node.addr }} {% for each in node.attributes %}{{ each[1] }}{% endfor %}\n{% endfor %}";

const FORMATS: Readonly<Record<string, Format>> = {
  haproxy: {
    render: renderHaproxy,
    view: (cluster) => viewOf(haproxyConfig({ frontends }), [cluster]),
    read: (text) => text.split("\n").map((line) => wordsOf(line, /\s/)),
  },
  nginx: {
    render: renderNginx,
    view: (cluster) => viewOf(nginxConfig({ frontends }), [cluster]),
    read: (text) => directivesOfNginx(text),
  },
  envoy: {
    render: renderEnvoy,
    view: (cluster) => viewOf(envoyConfig(), [cluster]),
    read: (text) => leavesOf(JSON.parse(text) as JsonValue, ""),
    attributes: { ssl: true, sni: "a", verifyhost: "a", verify: "a", "ca-file": "/a", crt: "/a" },
  },
  template: {
    render: renderTemplate,
    view: (cluster) => viewOf(haproxyConfig({ type: "template", template: TEMPLATE }), [cluster]),
    // Every character that some parser treats as a line break.
    read: (text) => text.split(/[\n\v\f\r\u0085\u2028\u2029]/).map((line) => line.split(" ").slice(0, 2)),
  },
};

/** Characters that end a word, line, block or string, or start a variable, in some format. */
const SPECIAL_CHARACTERS = [
  "\n",
  "\r",
  "\u0085",
  "\u2028",
  "\0",
  "\t",
  " ",
  "#",
  ";",
  "{",
  "}",
  '"',
  "'",
  "\\",
  "$",
  "%",
  "`",
];
const hostile = fc.oneof(
  fc.constantFrom(
    "1\n  server evil 10.6.6.6:80",
    "x; } server { listen 81; } upstream y {",
    "x check\\\n",
    '"}],"evil":[{"a":"',
    "${HOME}",
    "$request_uri",
    "%[env(HOME)]",
    "{{ balancer }}",
    "10.0.0.9:80 backup # ",
    "a' b\" c",
  ),
  fc
    .array(
      fc.oneof(fc.constantFrom(...SPECIAL_CHARACTERS), fc.constantFrom("server", "a", "1", ":80", "evil")),
      {
        maxLength: 8,
      },
    )
    .map((parts) => parts.join("")),
  fc.string({ unit: "binary" }),
);
const attribute = fc.constantFrom(
  ...SERVER_PARAMETERS.keys(),
  ...[
    "weight",
    "comment",
    "disabled",
    "max_conns",
    "max_fails",
    "fail_timeout",
    "route",
    "service",
    "slow_start",
  ],
  ...["down", "resolve", "drain", "of-my-own"],
);
const FIRST = nodeSlice("10.0.0.1:80");
/** One harmless address of each kind. */
const HARMLESS = ["10.0.0.9:80", "[fe80::9]:80", "plain.example:80", "unix:/run/plain"];

for (const [name, format] of Object.entries(FORMATS)) {
  const directives = (
    cluster: ClusterSlice,
  ): { readonly read: Directives; readonly warnings: readonly string[] } | null => {
    const rendering = format.render(format.view(cluster));
    if (rendering.kind === "refused") return null;
    return { read: format.read(rendering.files[0]?.text ?? ""), warnings: rendering.warnings };
  };
  const kinds = (read: Directives): readonly string[] =>
    read.map(([kind = ""]) => kind).filter((kind) => kind !== "");

  test(`${name}: an attribute is rendered as a single value, whatever it contains`, () => {
    fc.assert(
      fc.property(attribute, hostile, (key, value) => {
        // Numbers, booleans and Envoy's `ssl` may legitimately change the structure.
        fc.pre(
          booleanOf(value) === null && integerOf(value) === null && !(name === "envoy" && key === "ssl"),
        );
        const { attributes = {} } = format;
        const without = directives(clusterSlice([{ ...FIRST, attributes }]));
        const rendered = directives(
          clusterSlice([{ ...FIRST, attributes: { ...attributes, [key]: value } }]),
        );
        assert.ok(without);
        if (rendered === null) return;

        assert.deepEqual(kinds(rendered.read), kinds(without.read));
        const known = new Set(without.read.flat());
        const added = rendered.read.flat().filter((word) => !known.has(word));
        const allowed = [value, key, `${key}=${value}`, "backup", "down", "max_fails=1"];
        if (name !== "template")
          assert.deepEqual(
            added.filter((word) => !allowed.includes(word) && !isMarker(word)),
            [],
          );
      }),
      runs(1_000),
    );
  });

  test(`${name}: an address renders exactly one node, or the node is omitted with a warning`, () => {
    const address = fc.oneof(
      hostile,
      hostile.map((text) => `10.0.0.9:80${text}`),
      hostile.map((text) => `${text}.example:80`),
      hostile.map((text) => `[fe80::1%${text}]:80`),
      hostile.map((text) => `unix:/run/${text}`),
    );
    const structureOf = (...nodes: readonly NodeSlice[]): string =>
      kinds(directives(clusterSlice(nodes))?.read ?? []).join("\n");
    const [alone, withSecondNode] = [
      structureOf(FIRST),
      HARMLESS.map((addr) => structureOf(FIRST, nodeSlice(addr))),
    ];
    fc.assert(
      fc.property(address, (addr) => {
        const rendered = directives(clusterSlice([FIRST, nodeSlice(addr)]));
        if (rendered === null) return;

        const structure = kinds(rendered.read).join("\n");
        if (structure === alone) assert.notDeepEqual(rendered.warnings, []);
        else assert.ok(withSecondNode.includes(structure), structure);
      }),
      runs(1_000),
    );
  });

  test(`${name}: a cluster name is rendered as one word, or rendering is refused`, () => {
    fc.assert(
      fc.property(hostile, (cluster) => {
        const usual = directives(clusterSlice([FIRST], { name: "plain" }));
        const rendered = directives(clusterSlice([FIRST], { name: cluster }));
        assert.ok(usual);

        if (rendered !== null) assert.deepEqual(kinds(rendered.read), kinds(usual.read));
      }),
      runs(1_000),
    );
  });
}

/** Whether the word is HAProxy's generation marker. */
function isMarker(word: string): boolean {
  return /^[0-9a-f]{16}$/.test(word);
}

/** Splits words like HAProxy and nginx do, with quotes, backslash escapes and `#` comments. */
function wordsOf(text: string, blank: RegExp): readonly string[] {
  const words: string[] = [];
  let word: string | null = null;
  let quote = "";
  for (let at = 0; at < text.length; at++) {
    const character = text[at] ?? "";
    if (character === "\\" && quote !== "'") word = (word ?? "") + (text[++at] ?? "");
    else if (quote !== "") {
      if (character === quote) quote = "";
      else word = (word ?? "") + character;
    } else if (character === '"' || character === "'") {
      quote = character;
      word ??= "";
    } else if (character === "#") break;
    else if (!blank.test(character)) word = (word ?? "") + character;
    else if (word !== null) {
      words.push(word);
      word = null;
    }
  }
  assert.equal(quote, "", `an open quote in ${JSON.stringify(text)}`);
  return word === null ? words : [...words, word];
}

/** An nginx directive ends at ";" or a brace, not at the end of the line. */
function directivesOfNginx(text: string): Directives {
  const directives: string[][] = [[]];
  for (const line of text.split("\n")) {
    const separated = line.replaceAll(
      /("[^"]*"|'[^']*'|#.*$)|([;{}])/g,
      (_all, kept: string | undefined, end: string) => kept ?? ` ${end} `,
    );
    for (const word of wordsOf(separated, /\s/)) {
      if (/^[;{}]$/.test(word)) directives.push([word], []);
      else directives.at(-1)?.push(word);
    }
  }
  return directives;
}

/** Each leaf value with its JSON path. */
function leavesOf(value: JsonValue, path: string): Directives {
  if (typeof value !== "object" || value === null) return [[path, String(value)]];
  return Object.entries(value).flatMap(([key, item]) => leavesOf(item, `${path}/${key}`));
}
