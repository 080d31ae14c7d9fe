/** Checks that the manual is easy to navigate. `docs.test.ts` runs its examples. */
import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";

import { anchorsOf, blocksOf, linksOf } from "./support/docs/markdown.js";
import { filesIn, MANUAL, PAGES, read, ROOT } from "./support/docs/pages.js";

const INDEX = "docs/README.md";
const DEVELOPER_PAGES = ["CONTRIBUTING.md", "test/bench/README.md", "test/chaos/README.md"];
const PATHS = ["docs/redis", "docs/load-balancers"];
const NEEDS_NO_EXAMPLE = /^docs\/(?:decisions\/|(?:README|ARCHITECTURE|comparison|glossary)\.md$)/;
const NOT_SOURCE = /^(?:\..*|dist|docs|node_modules|package)$/;

for (const path of PATHS) {
  const pages = pagesOf(path);

  test(`${path}: each page ends with a link to the next`, () => {
    assert.deepEqual(filesIn(path), [...pages].sort());
    for (const [at, page] of pages.entries()) {
      const ending = read(page).trimEnd().split("\n\n").at(-1) ?? "";
      assert.match(ending, /^\**Next:[^]*\]\(/, page);
      // The last page leads out of the path.
      if (at < pages.length - 1) assert.equal(targetsOf(page, ending)[0], pages[at + 1], page);
    }
  });

  test(`${path}: the path has under 8,000 words`, () => {
    const words = countWords(pages.map((page) => read(page)).join("\n"));

    assert.ok(words < 8_000, `it has ${words}`);
  });
}

test("every page starts with an example, after under 80 words and before any table or list", () => {
  const late = MANUAL.filter((page) => !NEEDS_NO_EXAMPLE.test(page)).flatMap((page) => {
    const text = read(page);
    const [example] = blocksOf(text);
    if (example === undefined) return [`${page}: no example`];
    const opening = text
      .split("\n")
      .slice(1, example.lineNumber - 1)
      .join("\n");
    if (/^(?:\||- |\d+\. )/m.test(opening)) return [`${page}: a table or list comes first`];
    const words = countWords(opening);
    return words < 80 ? [] : [`${page}: ${words} words come first`];
  });

  assert.deepEqual(late, []);
});

test("the README's first screen shows how to run and test, and leads to both paths", () => {
  const screen = read("README.md").split("\n").slice(0, 35).join("\n");

  for (const text of ["$ npm start", "$ npm test", ...PATHS.map((path) => `](${path}/tutorial.md)`)])
    assert.ok(screen.includes(text), text);
});

test("the index starts with the paths in their order and links to every page, and the README links to the index", () => {
  const linked = targetsOf(INDEX);
  const first = PATHS.flatMap((path) => pagesOf(path));

  assert.deepEqual(linked.slice(0, first.length), first);
  assert.deepEqual(
    MANUAL.filter((page) => page !== INDEX && !linked.includes(page)),
    [],
  );
  assert.ok(targetsOf("README.md").includes(INDEX));
});

test("every link points to an existing file and heading", () => {
  const broken = [...PAGES, ...DEVELOPER_PAGES, "CHANGELOG.md"].flatMap((page) =>
    targetsOf(page)
      .filter((target) => !exists(target))
      .map((target) => `${page}: ${target}`),
  );

  assert.deepEqual(broken, []);
});

test("every page and heading that the source, deploy/ and examples/ name exists", () => {
  const mentions = readdirSync(ROOT, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && !NOT_SOURCE.test(entry.name))
    .flatMap(({ name }) => filesIn(name))
    // Fixtures hold what earlier releases wrote.
    .filter((file) => !file.startsWith("test/fixtures/"))
    .flatMap((file) =>
      [...read(file).matchAll(/\bdocs\/[\w/-]+\.md(?:#[\w-]+)?/g)].map(([target]) => ({ file, target })),
    );

  assert.notEqual(mentions.length, 0);
  assert.deepEqual(
    mentions.filter(({ target }) => !exists(target)).map(({ file, target }) => `${file}: ${target}`),
    [],
  );
});

test("every source path in the documentation exists", () => {
  const path =
    /`((?:agent|appliers|bench|checks|cli|common|coordinator|bin|docs|modules|proto|redis|sentinel|test|triggers|web)\/[\w./-]*)`/g;
  const missing = [...PAGES, ...DEVELOPER_PAGES].flatMap((page) =>
    [...read(page).matchAll(path)]
      .map(([, file = ""]) => file)
      .filter((file) => !/\bN(AME)?\b/.test(file) && !existsSync(join(ROOT, file)))
      .map((file) => `${page}: ${file}`),
  );

  assert.deepEqual(missing, []);
});

test("the terms that operators search for are in a heading of the right page", () => {
  const pageOfTerm = {
    "health check": "reference/checks.md",
    "automatic failover": "how-to/redis-failover.md",
    switchover: "how-to/redis-failover.md",
    "split brain": "redis/guarantees.md",
    fencing: "how-to/redis-failover.md",
    "load balancer": "how-to/haproxy.md",
    "service discovery": "how-to/discovery.md",
    "leader election": "how-to/high-availability.md",
    "high availability": "how-to/high-availability.md",
    mtls: "how-to/tls.md",
    "rolling upgrade": "how-to/upgrading.md",
    backup: "how-to/backup.md",
    "web ui": "how-to/web-ui.md",
    troubleshooting: "troubleshooting.md",
  };

  const missing = Object.entries(pageOfTerm).filter(
    ([term, page]) =>
      ![...anchorsOf(read(`docs/${page}`))].some((anchor) => anchor.includes(term.replaceAll(" ", "-"))),
  );

  assert.deepEqual(missing, []);
});

function pagesOf(path: string): readonly string[] {
  return ["tutorial", "production", "guarantees", "troubleshooting"].map((name) => `${path}/${name}.md`);
}

/** The local links of a page or of a part of it, as `FILE` or `FILE#ANCHOR` relative to the repository. */
function targetsOf(page: string, text = read(page)): readonly string[] {
  return linksOf(text)
    .filter(({ target }) => !/^(https?|mailto):/.test(target))
    .map(({ target }) => (target.startsWith("#") ? `${page}${target}` : join(dirname(page), target)));
}

function exists(target: string): boolean {
  const [file = "", anchor] = target.split("#");
  return existsSync(join(ROOT, file)) && (anchor === undefined || anchorsOf(read(file)).has(anchor));
}

/** Counts as `wc -w` does. */
function countWords(text: string): number {
  return text.match(/\S+/g)?.length ?? 0;
}
