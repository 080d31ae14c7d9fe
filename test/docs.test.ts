/** Checks the documentation: its commands run and its configurations load. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { parseDocument } from "yaml";

import { parseConfigText } from "../common/config/load.js";
import { messageOf } from "../common/errors.js";
import { longTest, quickIf } from "./support/effort.js";
import { blocksOf } from "./support/docs/markdown.js";
import { PAGES, read, ROOT } from "./support/docs/pages.js";
import { followPage } from "./support/docs/follow.js";
import { PRODUCTION_PAGE, productionSteps } from "./support/docs/production-page.js";
import { stepsOf } from "./support/docs/steps.js";

/** Pages whose commands need the sources, which a page's clone does not have, and what each command must print. */
const SOURCE_PAGES = new Map([
  ["CONTRIBUTING.md", /^. pass [1-9]/m],
  ["docs/how-to/testing.md", /^. pass [1-9]/m],
  // The fourth column from the right is the exit code of the measured program.
  ["docs/performance.md", /^valid-1k-clusters .* 0(?: +[\d.]+){3}$/m],
]);

// Each page has its own clone and ports, and spends most of its time waiting for servers.
describe("pages", { concurrency: 2 }, () => {
  for (const page of PAGES) {
    if (SOURCE_PAGES.has(page)) continue;
    // Tests in test/long/ follow these pages under traffic.
    if (/\/(migrate-from-sentinel|redis-upgrade|redis-restore)\.md$/.test(page)) continue;
    // test/long/patroni.test.ts runs the blocks that need its PostgreSQL cluster.
    const blocks = blocksOf(read(page)).filter(({ words }) => !words.includes("patroni"));
    const steps = blocks.flatMap((block) => stepsOf(block)).filter((step) => step.kind !== "write");
    if (steps.length === 0) continue;

    // The README runs the demo. The other pages take minutes together.
    quickIf(page === "README.md")(`${page}: every command does what the page says`, async (t) => {
      await followPage(t, blocks, page);
    });
  }
});

for (const [page, expected] of SOURCE_PAGES)
  longTest(`${page}: every command succeeds in the checkout`, async () => {
    // With this variable set, a nested test run reports to the parent test runner instead of printing.
    const { NODE_TEST_CONTEXT: _, ...env } = process.env;
    const commands = blocksOf(read(page))
      .flatMap((block) => stepsOf(block))
      .flatMap((step) => (step.kind === "run" ? [step.command] : []));
    assert.notEqual(commands.length, 0);

    for (const command of commands) {
      const { stdout } = await promisify(execFile)("sh", ["-c", command], {
        cwd: ROOT,
        env,
        maxBuffer: 2 ** 26,
      });
      assert.match(stdout, expected, command);
    }
  });

test("every configuration in the documentation loads", () => {
  for (const page of PAGES) {
    for (const { language, lines, lineNumber } of blocksOf(read(page))) {
      // test/long/helm-chart.test.ts renders the values of the chart.
      if (language !== "yaml" || lines[0]?.startsWith("# values.yaml")) continue;
      const [first = ""] = lines;
      const place = /^# fragment of ([\w.-]+)$/.exec(first)?.[1];
      assert.ok(place !== undefined || !first.startsWith("# fragment"), `${page}:${lineNumber}: ${first}`);
      const text = place === undefined ? lines.join("\n") : wrap(lines.join("\n"), place);
      try {
        // Use a short folder name, because socket paths have a length limit.
        parseConfigText(text, `/docs/${page}:${lineNumber}`, {});
      } catch (thrown) {
        assert.fail(`${page}:${lineNumber}: ${messageOf(thrown)}`);
      }
    }
  }
});

test("the production page has at most 15 commands and 1,000 words", () => {
  assert.ok(productionSteps().length <= 15);
  assert.ok(PRODUCTION_PAGE.split(/\s+/).length <= 1_000);
});

test("the routing page runs the file in examples/routing", () => {
  const [, ...lines] = read("examples/routing/clusterduck.yaml").split("\n");

  assert.ok(read("docs/how-to/routing.md").includes(`clusterduck.yaml\n${lines.join("\n")}\`\`\``));
});

test("the page about confirmed writes shows the files in examples/confirmed-writes", () => {
  for (const file of ["write.mjs", "write.py"])
    assert.ok(
      read("docs/how-to/confirmed-writes.md").includes(
        `\n${read(`examples/confirmed-writes/${file}`)}\`\`\``,
      ),
      file,
    );
});

test("trigger commands quote their variables, because a shell expands a list in brackets as a glob", () => {
  const examples = readdirSync(join(ROOT, "examples"), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".yaml"))
    .map((name) => ({ place: `examples/${name}`, text: read(`examples/${name}`) }));
  const blocks = PAGES.flatMap((page) =>
    blocksOf(read(page))
      .filter(({ language }) => language === "yaml")
      .map(({ lines, lineNumber }) => ({ place: `${page}:${lineNumber}`, text: lines.join("\n") })),
  );

  const unquoted = [...examples, ...blocks].flatMap(({ place, text }) =>
    commandsIn(parseDocument(text).toJS()).flatMap((command) =>
      unquotedVariables(command).map((name) => `${place}: $${name} in: ${command}`),
    ),
  );

  assert.deepEqual(unquoted, []);
  assert.deepEqual(unquotedVariables(`a "$b" '$c' \\$d $e "\${f}" \${g}`), ["e", "g"]);
});

/** Collects the strings under every `commands` key, at any depth. */
function commandsIn(value: unknown): readonly string[] {
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, item]: [string, unknown]) => {
    if (key !== "commands" || !Array.isArray(item)) return commandsIn(item);
    return item.filter((each): each is string => typeof each === "string");
  });
}

/** Returns the variables that are subject to the shell's word splitting and globbing. */
function unquotedVariables(command: string): readonly string[] {
  const outside = command.replaceAll(/\\.|'[^']*'|"(?:\\.|[^"\\])*"/gs, "");
  return [...outside.matchAll(/\$\{?(\w+)/g)].map(([, name = ""]) => name);
}

/** Nests a configuration fragment under its path, such as `clusters.web.health_checks`. */
function wrap(text: string, place: string): string {
  const part: unknown = parseDocument(text).toJS();
  const path = place.split(".");
  const document = parseDocument("{}");
  if (path[0] === "clusters") document.setIn(["clusters", path[1] ?? "", "type"], "http");
  for (const [at] of path.entries()) {
    const above = path.slice(0, at + 1);
    if (at < path.length - 1 && !document.hasIn(above)) document.setIn(above, document.createNode({}));
  }
  const node = document.createNode(part);
  if (path.length === 2 && path[0] === "clusters" && typeof part === "object" && part !== null) {
    for (const [key, value] of Object.entries(part))
      document.setIn([...path, key], document.createNode(value));
  } else document.setIn(path, node);
  return document.toString();
}
