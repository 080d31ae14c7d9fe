import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

import { debianArchitecture, debianVersion } from "./debian-names.js";

test("amd64 and arm64 Linux hosts can build the package, and other hosts are refused", () => {
  assert.equal(debianArchitecture({ platform: "linux", arch: "x64" }), "amd64");
  assert.equal(debianArchitecture({ platform: "linux", arch: "arm64" }), "arm64");
  assert.throws(
    () => debianArchitecture({ platform: "darwin", arch: "arm64" }),
    /on darwin arm64: use Linux/,
  );
  assert.throws(() => debianArchitecture({ platform: "linux", arch: "s390x" }), /amd64 or arm64/);
});

test("dpkg treats each later version as an upgrade", (t) => {
  if (spawnSync("dpkg", ["--version"]).status !== 0) return t.skip("dpkg is not installed");
  for (const [older, newer] of [
    ["1.0.0-alpha.1", "1.0.0-alpha.15"],
    ["1.0.0-alpha.99", "1.0.0-alpha.100"],
    ["1.0.0-alpha.15", "1.0.0"],
  ] as const) {
    const args = ["--compare-versions", debianVersion(older), "lt", debianVersion(newer)];
    assert.equal(spawnSync("dpkg", args).status, 0, args.join(" "));
  }
});
