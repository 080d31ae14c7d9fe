/** The SBOM and licence file of the real build, and the audit of their versions. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { gunzipSync } from "node:zlib";

import { OMITTED_COPYRIGHTS, VENDORED } from "../../scripts/sbom/supplements.mjs";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { longTest } from "../support/effort.js";

type Entry = { name: string; version?: string; properties: { value: string }[] };

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const read = (name: string): string => readFileSync(join(ROOT, "dist", name), "utf8");
const { components } = JSON.parse(read("sbom.cdx.json")) as { components: Entry[] };
const versions = components.flatMap(({ name, version }) =>
  version === undefined ? [] : `${name}@${version}`,
);
const find = (name: string) => components.find((each) => each.name === name);

type Manifest = Record<"dependencies" | "devDependencies", object>;
type Lock = { packages: Record<string, { version: string; dev?: true }> };
const manifest = JSON.parse(read("../package.json")) as Manifest;
const production = Object.entries((JSON.parse(read("../package-lock.json")) as Lock).packages).flatMap(
  ([path, { version, dev }]) =>
    path === "" || dev ? [] : `${path.split("node_modules/").at(-1)}@${version}`,
);

test("`dependencies` lists exactly the declared packages that the build bundles", () => {
  const declared = Object.keys({ ...manifest.dependencies, ...manifest.devDependencies });

  assert.deepEqual(Object.keys(manifest.dependencies), declared.filter(find).sort());
  assert.deepEqual(
    versions.filter((id) => !production.includes(id)),
    [],
  );
});

test("the SBOM lists the libraries of the programs and the web UI, and the fonts, but no test tools", () => {
  const bundles = (name: string) => find(name)?.properties.map(({ value }) => value);

  assert.ok(bundles("fastify")?.includes("duck-coordinator"));
  assert.deepEqual(bundles("preact"), ["web"]);
  assert.deepEqual(bundles("@fontsource/atkinson-hyperlegible-mono"), ["web"]);
  assert.equal(find("fast-check"), undefined);
});

test("every supplementary notice matches a bundled file, so an upgrade cannot drop one silently", () => {
  for (const [path, name] of VENDORED) assert.ok(find(name), `no bundled file matches ${path}`);
  for (const id of Object.keys(OMITTED_COPYRIGHTS)) assert.ok(versions.includes(id), `${id} is not bundled`);
});

test("the licence file has the notices that are outside the packages' own licence files", () => {
  const sections = read("licences.txt").split(`\n\n${"-".repeat(80)}\n\n`);
  const section = (name: string): string => sections.find((each) => each.startsWith(name)) ?? "";

  assert.match(section("@bufbuild/protobuf "), /Copyright 2008 Google Inc.*Redistributions in binary form/s);
  assert.match(section("abstract-logging "), /James Sumners.*Permission is hereby granted/s);
  assert.match(section("undici "), /Ethan Arrowood/);
  assert.match(section("The text of Apache-2.0"), /END OF TERMS AND CONDITIONS/);
});

longTest(
  "npm run audit submits exactly the shipped versions, and fails on an advisory or a registry error",
  async (t) => {
    let submitted: string[] = [];
    let advisories: object | null = {};
    const registry = createServer((request, response) => {
      void buffer(request).then((body) => {
        if (advisories === null || request.url?.endsWith("/advisories/bulk") !== true)
          return response.writeHead(404).end("{}");
        const byName = JSON.parse(gunzipSync(body).toString()) as Record<string, string[]>;
        submitted = Object.entries(byName).flatMap(([name, all]) => all.map((each) => `${name}@${each}`));
        return response.end(JSON.stringify(advisories));
      });
    });
    await once(registry.listen(0, "127.0.0.1"), "listening");
    atEnd(t, () => registry.close());
    const env = {
      PATH: process.env["PATH"],
      HOME: await temporaryFolder(t),
      npm_config_registry: `http://127.0.0.1:${(registry.address() as AddressInfo).port}`,
      npm_config_noproxy: "127.0.0.1",
      npm_config_offline: "true",
    };
    const audit = () => promisify(execFile)("npm", ["run", "--ignore-scripts", "audit"], { cwd: ROOT, env });

    assert.match((await audit()).stdout, /found 0 vulnerabilities/);
    assert.deepEqual(new Set(submitted), new Set(production));

    advisories = {
      yaml: [{ id: 1, title: "Example flaw", url: "", severity: "low", vulnerable_versions: "*" }],
    };
    await assert.rejects(audit(), { code: 1, stdout: /Example flaw/ });

    advisories = null;
    await assert.rejects(audit(), { code: 1, stderr: /audit endpoint returned an error/ });
  },
);
