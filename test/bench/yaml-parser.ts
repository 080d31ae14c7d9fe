/**
 * CPU time and peak memory to read and validate a long configuration, with the second YAML parser and with `yaml` alone.
 * `node --import tsx test/bench/yaml-parser.ts [--rounds 3]`.
 */
import { statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Plugin } from "esbuild";
import { temporaryFolder, withCleanup } from "../support/at-end.js";
import { readOptions } from "./support/figures.js";
import { bundleScript, measureInTurns, printSides } from "./support/side-by-side.js";
import type { Figures, Sides } from "./support/side-by-side.js";

const NODES_PER_CLUSTER = 100;
const WITHOUT_SECOND_PARSER: Plugin = {
  name: "without-second-parser",
  setup: (building) =>
    building.onLoad({ filter: /fast-document\.ts$/ }, () => ({
      contents: "export const parseYamlFast = () => null;",
    })),
};
/** The smallest file is just above the length at which the second parser takes over. */
const FILES = [
  { name: "3,000 nodes", text: configWith(3_000), outcome: "valid" },
  { name: "10,000 nodes", text: configWith(10_000), outcome: "valid" },
  { name: "90,000 nodes", text: configWith(90_000), outcome: "valid" },
  { name: "10,000 nodes and a mistake", text: `${configWith(10_000)}      - bad\n`, outcome: "refused" },
];

function configWith(nodes: number): string {
  const lines = ["clusters:"];
  for (let index = 0; index < nodes; index++) {
    if (index % NODES_PER_CLUSTER === 0) lines.push(`  c${index}:`, "    type: http", "    nodes:");
    lines.push(
      `      - addr: 10.${index >> 16}.${(index >> 8) & 255}.${index & 255}:80`,
      `        rack: r${index % 40}`,
    );
  }
  return `${lines.join("\n")}\n`;
}

const { numbers, isJson } = readOptions(process.argv.slice(2), { rounds: 3 });

await withCleanup(async (context) => {
  const folder = await temporaryFolder(context);
  const ours = await bundleScript("yaml-parser-program.ts", join(folder, "ours.cjs"));
  const library = await bundleScript("yaml-parser-program.ts", join(folder, "library.cjs"), {
    plugins: [WITHOUT_SECOND_PARSER],
  });
  const sizeOf = (script: string): Figures => ({ "Bundle, kB": statSync(script).size / 1_000 });
  const results: Sides<Figures>[] = [{ ours: sizeOf(ours), library: sizeOf(library) }];
  const file = join(folder, "clusterduck.yaml");
  for (const { name, text, outcome } of FILES) {
    writeFileSync(file, text);
    const args = [file, outcome, `${name} (${Math.round(text.length / 1_000)} kB)`];
    results.push(
      await measureInTurns(numbers.rounds, { ours: [ours, ...args], library: [library, ...args] }),
    );
  }
  printSides(results, isJson);
});
