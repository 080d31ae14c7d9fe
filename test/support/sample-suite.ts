/** Runs the test runner on sample tests, in a copy of its files. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";

import { atEnd, temporaryFolder } from "./at-end.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const COPIED = [
  "scripts",
  "package.json",
  "common/net/http2-workarounds.ts",
  "test/support/processes.ts",
  "test/support/effort.ts",
];
const IMPORTS = `import assert from "node:assert/strict";
import * as fs from "node:fs";
import { after, before, describe, test } from "node:test";
import { longTest } from "./support/effort.js";
`;

/** Writes each sample to test/NAME.test.ts. They all share one process. */
export async function sampleSuite(t: TestContext, samples: Readonly<Record<string, string>>) {
  const folder = await temporaryFolder(t, "duck sample ");
  for (const path of COPIED) cpSync(join(ROOT, path), join(folder, path), { recursive: true });
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
  for (const [name, text] of Object.entries(samples))
    writeFileSync(join(folder, `test/${name}.test.ts`), IMPORTS + text);
  const usual = Object.fromEntries(Object.keys(samples).map((name) => [`test/${name}.test.ts`, [0, 0]]));
  writeFileSync(join(folder, "test/durations.json"), JSON.stringify({ usual, all: usual }));

  const run = async (
    args: readonly string[] = [],
    env: NodeJS.ProcessEnv = {},
    onOutput?: (out: string) => void,
  ) => {
    const child = spawn(process.execPath, ["scripts/test.mjs", "test", ...args], {
      cwd: folder,
      env: { ...process.env, CI: "", DUCK_TESTS_INSTALL: "0", ...env },
    });
    atEnd(t, () => child.kill());
    let out = "";
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk) => {
        out += String(chunk);
        onOutput?.(out);
      });
    const [code] = await once(child, "close");
    const failed = [...new Set(out.match(/(?<=^FAILED ).*/gm))];
    return { code, out, failed, totals: out.trim().split("\n").at(-1) };
  };
  return { folder, run };
}
