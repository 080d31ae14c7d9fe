import assert from "node:assert/strict";
import { test } from "node:test";
import { ownTags } from "../../common/model/tags.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { buildDeclaration, isSameDeclaration } from "./declaration.js";
import { readSavedLists, writeSavedLists } from "./node-sources.js";
import { parseTargetFile } from "./target-nodes.js";

const RULE = "traefik.http.routers.web.rule";

function listingOf(labels: Readonly<Record<string, string>>) {
  const text = JSON.stringify([{ targets: ["10.0.0.1:80"], labels }]);
  return parseTargetFile(text, { type: "file", path: "a.json", cluster: "web" });
}

const nodesOf = (labels: Readonly<Record<string, string>>) => listingOf(labels).nodes;
const declarationOf = (nodes: ReturnType<typeof nodesOf>) =>
  buildDeclaration([], [{ name: "file", nodes, problems: [] }]);

test("a target's labels become tags, which survive a restart and are declared when they change", async (t) => {
  const labels = { clusterduck_tags: "1.10, b", clusterduck_tag_labels: "traefik., env", other: "x" };
  const nodes = nodesOf({ ...labels, [RULE]: "Host(`a`, `b`) ||\n  Host(`c`)\n", env: "0123" });
  const dir = await temporaryFolder(t);
  await writeSavedLists(dir, { file: nodes });

  assert.deepEqual(nodes.map(ownTags), [
    ["env=0123", `${RULE}=Host(\`a\`, \`b\`) || Host(\`c\`)`, "1.10", "b"],
  ]);
  assert.deepEqual(readSavedLists(dir), { file: nodes });
  assert.equal(isSameDeclaration(declarationOf(nodes), declarationOf(nodesOf(labels))), false);
  assert.match(
    listingOf({ ...labels, env: "x".repeat(3_000) }).problems[0]?.message ?? "",
    /group 1: The tag "env=…" is too long/,
  );
});

test("tags count towards the size limit of a declaration", () => {
  const tags = Array.from({ length: 100 }, (_, at) => `${at}`);
  const nodes = Array.from({ length: 1_000 }, (_, at) => ({
    cluster: "web",
    addr: `a:${at + 1}`,
    attributes: {},
    tags,
  }));

  const declaration = declarationOf(nodes);

  assert.ok(declaration.nodes.length * tags.length < 50_000);
  assert.match(declaration.problems[0]?.message ?? "", /too many/);
});

test("labels named like properties of JavaScript's objects leave the node listed", () => {
  const [node] = nodesOf({ clusterduck___proto__: "a", clusterduck_constructor: "b" });

  assert.deepEqual(node?.attributes, { constructor: "b" });
});
