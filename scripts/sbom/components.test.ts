import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { build } from "esbuild";

import { bundledComponents } from "../../scripts/sbom/components.mjs";
import { cycloneDx } from "../../scripts/sbom/cyclonedx.mjs";
import { licenceFile, noticeProblem, standardNotice } from "../../scripts/sbom/licences.mjs";
import { temporaryFolder } from "../../test/support/at-end.js";
import { nodeLicence } from "../package/notices.js";

type Files = Readonly<Record<string, string>>;

const MIT = standardNotice("MIT", "Copyright 2020 Ann");
const CODE = "console.log(1);";

test("notices come from licence files, NOTICE files, vendored folders and comments of bundled files", async (t) => {
  const files = npmPackage("a", {
    NOTICE: "holder-1",
    "LICENSES/other.txt": "holder-2",
    "vendor/COPYING": "holder-3",
    "vendor/lib/b.js": `// Copyright\r\n//\r\n// holder-6\r\n${CODE}`,
    "index.js": `/* (c) 2020 holder-4 */ import "./vendor/lib/b.js"; console.log("*/*", "holder-0"); /*! @license holder-5 */\n// holder-0`,
    "unused/LICENSE": "holder-0",
  });

  const text = licenceFile(await componentsOf(t, { "main.js": 'import "a";', ...files }));

  assert.ok(text.startsWith(`a 1.0.0: MIT\n\n${MIT}`));
  assert.equal(
    text
      .match(/(?<=holder-)\d/g)
      ?.sort()
      .join(""),
    "123456",
  );
});

test("the SBOM lists each bundled version once, omits removed code, and is the same in any folder", async (t) => {
  const files = {
    "main.js": 'import "@s/a"; import "b"; import "c"; import { x } from "unused";',
    ...npmPackage("@s/a", { "index.js": `import "b"; import "c"; ${CODE}` }),
    ...npmPackage("@s/a/node_modules/b", {}, { name: "b", version: "2.0.0" }),
    ...npmPackage("@s/a/node_modules/c", {}, { name: "c" }),
    ...npmPackage("b"),
    ...npmPackage("c"),
    ...npmPackage("unused", { "index.js": "export const x = 1;" }),
  };
  const sbom = async () =>
    cycloneDx({ name: "app", version: "1.0.0", license: "MIT" }, await componentsOf(t, files));

  const first = await sbom();

  const { components } = JSON.parse(first) as { components: { purl: string }[] };
  assert.deepEqual(
    components.map(({ purl }) => purl).sort(),
    ["%40s/a@1.0.0", "b@1.0.0", "b@2.0.0", "c@1.0.0"].map((id) => `pkg:npm/${id}`),
  );
  assert.equal(await sbom(), first);
});

test("the build fails, and names every package and copied file that lacks a notice", async (t) => {
  const building = componentsOf(t, {
    "main.js":
      'import "a"; import "b"; import "./copy.js"; import font from "./font.woff2"; console.log(font);',
    "copy.js": `// Copyright 2020 Bob\n${CODE}`,
    "font.woff2": "font",
    ...npmPackage("a", { LICENSE: "MIT, see our website" }),
    ...npmPackage("b", {}, { license: undefined }),
  });

  await assert.rejects(building, {
    message: `Cannot build: licence notices are missing
  a 1.0.0: no text of MIT
  b 1.0.0: its package.json names no licence
  copy.js: appears to be copied from another project, but is not listed as vendored
  font.woff2: appears to be copied from another project, but is not listed as vendored
Add them to scripts/sbom/supplements.mjs, or stop bundling this code`,
  });
});

test("AND needs the text of every licence, and OR needs one", () => {
  const problem = (licence: string, notices = [MIT]) =>
    noticeProblem({ name: "a", licence, notices, bundles: [] });

  for (const licence of ["(GPL-2.0-only OR MIT)", "MIT OR ISC AND 0BSD", "Apache-2.0 AND (ISC OR MIT)"])
    assert.equal(problem(licence), null, licence);
  assert.equal(problem("(MIT AND BSD-3-Clause)"), "a: no text of BSD-3-Clause");
  assert.equal(problem("(MIT OR ISC) AND 0BSD"), "a: no text of ISC, no text of 0BSD");
  assert.equal(problem("Apache-2.0", []), "a: no text of Apache-2.0");
  assert.equal(problem("(MIT"), 'a: "(MIT" is not an SPDX expression');
  assert.match(problem("SSPL-1.0") ?? "", /^a: SSPL-1.0 is not an accepted licence/);
});

test("packaging fails if the Node binary's own licence is missing", async (t) => {
  const prefix = await temporaryFolder(t);
  writeFileSync(join(prefix, "LICENSE"), MIT);

  assert.throws(() => nodeLicence(join(prefix, "bin/node")), /Cannot find the licence of .*bin\/node/);
});

function npmPackage(name: string, files: Files = {}, manifest: object = {}): Files {
  const json = JSON.stringify({ name, version: "1.0.0", license: "MIT", ...manifest });
  const all = Object.entries({ "package.json": json, LICENSE: MIT, "index.js": CODE, ...files });
  return Object.fromEntries(all.map(([path, text]) => [`node_modules/${name}/${path}`, text]));
}

async function componentsOf(t: TestContext, files: Files) {
  const root = await temporaryFolder(t);
  for (const [path, text] of Object.entries({ "package-lock.json": '{"packages":{}}', ...files })) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: ["main.js"],
    outdir: "out",
    bundle: true,
    loader: { ".woff2": "file" },
    metafile: true,
  });
  return bundledComponents(root, [metafile]);
}
