/** Also covers hints whose problem a test can only inject, so that there is no coordinator to run their commands against. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { longTest } from "../support/effort.js";
import { commandsIn } from "../support/follow-hint.js";
import { parseDuckctl } from "../support/parse-duckctl.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

longTest(
  "duckctl accepts the diagnostic command of every hint of the coordinator and the modules",
  async () => {
    const commands = ["coordinator", "modules"]
      .flatMap((folder) =>
        readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" }).map((file) =>
          join(folder, file),
        ),
      )
      .filter((file) => /(?<!\.test)\.ts$/.test(file))
      .flatMap(
        (file) =>
          readFileSync(join(ROOT, file), "utf8").match(/(?<=(?:For|If this lasts,) [^.\n]*: )duckctl .*/g) ??
          [],
      )
      .flatMap((text) => commandsIn(text.replace(/\$\{.*?\}/g, "1")).slice(0, 1));

    assert.ok(commands.length > 10, `only ${commands.length} commands were found`);
    const rejected: string[] = [];
    for (const command of new Set(commands))
      await parseDuckctl(command.split(" ").slice(1)).catch(() => rejected.push(command));
    assert.deepEqual(rejected, []);
  },
);
