/**
 * Runs `npm audit` on exactly the package versions in dist/. In the clone itself, npm cannot tell them from test tools,
 * because all are devDependencies. Usage: npm run audit [-- OPTIONS OF NPM AUDIT]
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { SBOM_FILE } from "./sbom/cyclonedx.mjs";

// Offline, npm skips the audit and reports no vulnerabilities.
const OPTIONS = ["--package-lock-only", "--offline=false", "--no-update-notifier"];

/** @type {{ components: { name: string, version: string, purl?: string }[] }} */
const { components } = JSON.parse(readFileSync(new URL(`../dist/${SBOM_FILE}`, import.meta.url), "utf8"));
const bundled = components.filter(({ purl }) => purl?.startsWith("pkg:npm/") === true);
/** @type {Record<string, string>} */
const dependencies = {};
/** @type {Record<string, object>} */
const packages = { "": { dependencies } };
for (const { name, version } of bundled) {
  // Aliases allow several versions of one package.
  dependencies[`${name}-${version}`] = `npm:${name}@${version}`;
  packages[`node_modules/${name}-${version}`] = { name, version };
}

const folder = mkdtempSync(join(tmpdir(), "duck-audit-"));
try {
  writeFileSync(join(folder, "package.json"), JSON.stringify({ dependencies }));
  writeFileSync(join(folder, "package-lock.json"), JSON.stringify({ lockfileVersion: 3, packages }));
  process.stderr.write(`Auditing ${bundled.length} bundled packages ...\n`);
  const args = ["audit", ...OPTIONS, ...process.argv.slice(2)];
  const { status, error } = spawnSync("npm", args, { cwd: folder, stdio: "inherit" });
  if (error !== undefined) process.stderr.write(`error: Cannot run npm: ${error.message}\n`);
  process.exitCode = status ?? 1;
} finally {
  rmSync(folder, { recursive: true, force: true });
}
