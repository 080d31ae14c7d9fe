/** One round of test/bench/yaml-parser.ts. Its arguments are a file, `valid` or `refused`, and a label. */
import assert from "node:assert/strict";
import { readFileConfig } from "../../../common/config/load.js";
import { ConfigError } from "../../../common/config/problems/problem.js";
import { ownCpuMs, ownPeakMegabytes } from "./own-usage.js";

const [file = "", outcome, label = ""] = process.argv.slice(2);
const startMs = ownCpuMs();
if (outcome === "valid") readFileConfig(file);
else assert.throws(() => readFileConfig(file), ConfigError);
console.log(
  JSON.stringify({
    [`${label}: CPU, ms`]: ownCpuMs() - startMs,
    [`${label}: peak memory, MB`]: ownPeakMegabytes(),
  }),
);
