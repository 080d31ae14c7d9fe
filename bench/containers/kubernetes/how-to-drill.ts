/** Runs the `sh` blocks of the how-to in order, in one shell. Its `yaml` block is values.yaml. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { CHECKOUT, inLab, labFolder } from "../lab.js";
import type { Drill } from "./drill.js";

const STOP_JOBS = "trap 'jobs -p | xargs -r kill || true' EXIT";
const OPEN_WEB_UI = "curl -fsSkL --retry 10 --retry-connrefused -o /dev/null https://localhost:8484/";

export const HOW_TO_DRILL: Drill = {
  name: "how-to",
  title: "Commands of the how-to",
  goal: null,
  async run() {
    const page = readFileSync(join(CHECKOUT, "docs/how-to/kubernetes.md"), "utf8");
    const blocks = (language: string): string[] =>
      page
        .split(`\`\`\`${language}\n`)
        .slice(1)
        .flatMap((rest) => rest.split("```", 1));
    const script = blocks("sh").map((block) =>
      block.includes("port-forward") ? block + OPEN_WEB_UI : block,
    );
    const cwd = writableClone();
    writeFileSync(join(cwd, "values.yaml"), blocks("yaml").join(""));
    writeFileSync(join(cwd, "how-to.sh"), [STOP_JOBS, ...script].join("\n"));

    const output = await inLab(["bash", "-evo", "pipefail", "how-to.sh"], { cwd });

    writeFileSync(join(labFolder(), "log/how-to.log"), output);
    // redis-cli exits with 0 after an error reply.
    assert.match(output, /^hello$/m, "The key did not survive the failovers");
  },
};

/** The parts of a clone that the commands use. The checkout itself is read-only in the lab. */
function writableClone(): string {
  const folder = mkdtempSync(join(labFolder(), "tmp/how-to-"));
  symlinkSync(join(CHECKOUT, "deploy"), join(folder, "deploy"));
  mkdirSync(join(folder, "node_modules/.bin"), { recursive: true });
  symlinkSync(join(CHECKOUT, "bin/duckctl.js"), join(folder, "node_modules/.bin/duckctl"));
  return folder;
}
