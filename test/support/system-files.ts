import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd } from "./at-end.js";
import { temporaryFolder } from "./coordinator-program.js";
import { needNamespace, skipTest } from "./needs.js";

/** Covers a file such as /etc/group until the test ends. Only the test's own mount namespace sees that. */
export function replaceSystemFile(t: TestContext, path: string, text: string): void {
  needNamespace();
  if (process.getuid?.() !== 0) skipTest("needs root");
  const file = join(temporaryFolder(t), "replacement");
  writeFileSync(file, text, { mode: 0o644 });
  execFileSync("mount", ["--no-mtab", "--bind", file, path]);
  atEnd(t, () => void execFileSync("umount", ["--no-mtab", "--lazy", path]));
}
