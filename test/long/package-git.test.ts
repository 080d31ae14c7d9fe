/** `npm install` from a git URL gives three working programs, globally and in a project. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { VERSION } from "../../common/version.js";
import {
  NPM_RELEASES,
  dependencyTarballs,
  resolveToTarballs,
} from "../../scripts/package-test-downloads.mjs";
import { temporaryFolder } from "../support/at-end.js";
import { commitAll } from "../support/git.js";
import { assertNoticesInstalled, assertProgramsWork, offlineNpm } from "../support/npm-install.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const PROGRAMS = ["duckctl", "duck-agent", "duck-coordinator"];
const PAGE = readFileSync(join(ROOT, "docs/how-to/install.md"), "utf8");
/** The arguments of the documented command, without its URL. */
const INSTALL = /^npm (install .*) git\+/m.exec(PAGE)?.[1]?.split(" ") ?? [];

test("a global install from a git URL builds the programs, which name the commit", async (t) => {
  if (!dependencyTarballs().every(({ file }) => existsSync(file)))
    return t.skip("the tarballs of the dependencies are not downloaded: run npm test -- --all");
  const npm = await offlineNpm(t);
  const [repository, prefix] = [await temporaryFolder(t), await temporaryFolder(t)];
  // The working tree, not HEAD: it may have uncommitted changes, or no history.
  const ignored = ["node_modules", "dist", "package", ".git", ".clusterduck", "test"].map((name) =>
    join(ROOT, name),
  );
  cpSync(ROOT, repository, {
    recursive: true,
    filter: (path) => !ignored.includes(path) && !path.endsWith(".test.ts"),
  });
  removeTestTools(join(repository, "package.json"));
  resolveToTarballs(join(repository, "package-lock.json"));
  const commit = commitAll(repository);

  npm(prefix, ...INSTALL, `--prefix=${prefix}`, `git+file://${repository}`);

  const bin = join(prefix, "bin");
  assert.deepEqual(versionsIn(bin), new Set([`${VERSION} (commit ${commit.slice(0, 12)})\n`]));
  assertNoticesInstalled(prefix);
  await assertProgramsWork(t, bin);
});

for (const { version, bin: npmBin } of NPM_RELEASES)
  test(`npm ${version} installs a git URL with --install-links, over an earlier install, and into a project`, async (t) => {
    if (!existsSync(npmBin)) return t.skip("this npm is not downloaded: run npm test -- --all");
    const npm = await offlineNpm(t, npmBin);
    assert.equal(npm(ROOT, "--version"), version);
    const url = `git+file://${prebuiltRepository(await temporaryFolder(t))}`;
    const [prefix, project] = [await temporaryFolder(t), await temporaryFolder(t)];
    const expected = execFileSync(join(ROOT, "bin/duckctl.js"), ["version"], { encoding: "utf8" });
    const assertInstalled = (bin: string): void => {
      assert.equal(execFileSync(join(bin, "duckctl"), ["version"], { encoding: "utf8" }), expected);
      for (const name of PROGRAMS)
        assert.deepEqual(readFileSync(join(bin, name)), readFileSync(join(ROOT, `bin/${name}.js`)));
    };

    for (const installLinks of ["--install-links", "--no-install-links"]) {
      // The bug that scripts/git-install.mjs describes stops npm 10 before it runs any of our scripts.
      if (version.startsWith("10.")) npm(prefix, "uninstall", "-g", `--prefix=${prefix}`, "clusterduck");
      npm(prefix, ...INSTALL, `--prefix=${prefix}`, installLinks, url);
      assertInstalled(join(prefix, "bin"));
    }

    const cache = join(prefix, "lib/node_modules/clusterduck/dist/bundles/duckctl.cache");
    rmSync(cache);
    npm(prefix, `--prefix=${prefix}`, ...(/npm (explore .*)/.exec(PAGE)?.[1]?.split(" ") ?? []));
    assert.ok(existsSync(cache), "the documented command writes the code cache");

    writeFileSync(join(project, "package.json"), "{}");
    npm(project, ...INSTALL.filter((word) => word !== "-g"), url);
    assertInstalled(join(project, "node_modules/.bin"));
  });

/** Unpacking the largest test tools would take longer than the build, which does not use them. */
function removeTestTools(manifestFile: string): void {
  const tools = [
    "@grpc/grpc-js-xds",
    "@bufbuild/protoc-gen-es",
    "axe-core",
    "knip",
    "oxfmt",
    "oxlint",
    "playwright-core",
    "postject",
    "typescript",
  ];
  const manifest: unknown = JSON.parse(readFileSync(manifestFile, "utf8"), (key, value: unknown) =>
    tools.includes(key) ? undefined : value,
  );
  writeFileSync(manifestFile, JSON.stringify(manifest));
}

function versionsIn(bin: string): ReadonlySet<string> {
  return new Set(PROGRAMS.map((name) => execFileSync(join(bin, name), ["version"], { encoding: "utf8" })));
}

/**
 * A repository with the real install scripts, but no dependencies and a build that copies this checkout's duckctl.
 * Installing it saves the 20 s of CPU time that the real dependencies and build cost; the first test covers those.
 */
function prebuiltRepository(folder: string): string {
  for (const path of ["bin", "scripts", ".gitignore"])
    cpSync(join(ROOT, path), join(folder, path), { recursive: true });
  const manifest = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as object;
  writeFileSync(
    join(folder, "package.json"),
    JSON.stringify({ ...manifest, dependencies: {}, devDependencies: {} }),
  );
  writeFileSync(join(folder, "package-lock.json"), JSON.stringify({ lockfileVersion: 3, packages: {} }));
  writeFileSync(
    join(folder, "scripts/build.mjs"),
    `import { cp } from "node:fs/promises";
const filter = (path) => !/bundles.duck-/.test(path);
export const buildPrograms = () => cp(${JSON.stringify(join(ROOT, "dist"))}, "dist", { recursive: true, filter });`,
  );
  commitAll(folder);
  return folder;
}
