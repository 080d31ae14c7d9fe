/**
 * Time and memory that `duckctl config validate` needs for large valid files, and to refuse files of every shape that
 * exceeds a limit. `npm run build`, then `node --import tsx test/bench/config-limits.ts [NAME...] [--rounds 5]
 * [--baseline CHECKOUT]`.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { median, readComparison, textTable } from "./support/figures.js";

const MB = 1_000_000;

const repeat = (count: number, line: (index: number) => string): string =>
  Array.from({ length: count }, (_, index) => line(index)).join("");
const address = (index: number): string => `10.${index >> 16}.${(index >> 8) & 255}.${index & 255}:80`;
const cluster = (nodes: string): string => `clusters:\n  web:\n    type: http\n    nodes:\n${nodes}`;
const node = (index: number): string => `      - { addr: "${address(index)}", weight: 5 }\n`;
const CHECKS = "[{ type: http, url: /health, every: 2s }]";

const FILES: Readonly<Record<string, () => string>> = {
  "valid-empty": () => "clusters:\n",
  "valid-10k-nodes": () => cluster(repeat(10_000, node)),
  "valid-90k-nodes": () => cluster(repeat(90_000, node)),
  "valid-90k-in-clusters": () =>
    `clusters:\n${repeat(90_000, (index) => `${index % 100 === 0 ? `  c${index}:\n    type: http\n    nodes:\n` : ""}      - addr: ${address(index)}\n        rack: r${index % 40}\n`)}`,
  "valid-1k-clusters": () =>
    `clusters:\n${repeat(1_000, (index) => `  c${index}: { type: http, health_checks: ${CHECKS} }\n`)}`,
  "valid-1k-aliases": () =>
    `x-checks: &c ${CHECKS}\nclusters:\n${repeat(1_000, (index) => `  c${index}: { type: http, health_checks: *c }\n`)}`,
  "100-mb": () => "#".repeat(100 * MB),
  "flow-list": () => `clusters: [${"1,".repeat(7 * MB)}1]`,
  "block-list": () => `clusters:\n${"- 1\n".repeat(3.5 * MB)}`,
  "many-lists": () => `clusters: [${"[1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1], ".repeat(280_000)}]`,
  "many-keys": () => repeat(MB, (index) => `k${index}: 1\n`),
  "blank-lines": () => `${"\n".repeat(14 * MB)}a: 1`,
  "deep-flow": () => "[".repeat(14 * MB),
  "deep-block": () => "- ".repeat(7 * MB),
  "long-value": () => `agent: { zone: "${"a".repeat(14 * MB)}" }`,
  "alias-bomb": () =>
    `x-0: &a0 [x]\n${repeat(12, (level) => `x-${level + 1}: &a${level + 1} [${`*a${level},`.repeat(10)}]\n`)}`,
  "merge-bomb": () =>
    `x-0: &a0 { a: 1 }\n${repeat(12, (level) => `x-${level + 1}: &a${level + 1} { <<: [${`*a${level},`.repeat(10)}] }\n`)}`,
  "long-aliases": () => `x-a: &a ${"a".repeat(MB)}\nclusters: [${"*a,".repeat(10_000)}]`,
  "wrong-nodes": () => cluster("      - bad\n".repeat(99_000)),
  "wrong-last-node": () => cluster(`${repeat(90_000, node)}      - bad\n`),
  "wrong-checks": () => `clusters: { a: { type: tcp, health_checks: [${"{},".repeat(99_000)}] } }`,
  "unknown-keys": () => repeat(99_000, (index) => `k${index}: 1\n`),
  "syntax-errors": () => "]".repeat(990_000),
  "wrong-at-limits": () => `clusters: [${`[${"1,".repeat(99_000)}],`.repeat(5)}]`,
};

const folder = mkdtempSync(join(tmpdir(), "duck-bench-"));
const probe = join(folder, "usage.cjs");
writeFileSync(
  probe,
  'process.on("exit", () => require("fs").writeSync(3, JSON.stringify(process.resourceUsage())));',
);
const file = join(folder, "clusterduck.yaml");

/** The exit code, wall seconds, CPU seconds and peak megabytes of one validation. */
function validate(checkout: string): number[] {
  const startMs = performance.now();
  // A process inherits its parent's peak memory figure, so a small shell starts the measured process.
  const command = [
    process.execPath,
    "-r",
    probe,
    join(checkout, "bin/duckctl.js"),
    "config",
    "validate",
    file,
  ];
  const { status, output } = spawnSync("sh", ["-c", '"$@"; exit $?', "sh", ...command], {
    stdio: ["ignore", "ignore", "ignore", "pipe"],
  });
  const usage = JSON.parse(String(output[3])) as NodeJS.ResourceUsage;
  const cpuSeconds = (usage.userCPUTime + usage.systemCPUTime) / 1e6;
  return [status ?? Number.NaN, (performance.now() - startMs) / 1_000, cpuSeconds, usage.maxRSS / 1_024];
}

try {
  const args = process.argv.slice(2);
  const optionsAt = args.findIndex((arg) => arg.startsWith("--"));
  const names = optionsAt === -1 ? args : args.slice(0, optionsAt);
  const { builds, numbers, isJson } = readComparison(args.slice(names.length), { rounds: 5 });
  const rows = (names.length > 0 ? names : Object.keys(FILES)).flatMap((name) => {
    const text = FILES[name]?.();
    if (text === undefined) throw new Error(`Unknown file ${name}: use ${Object.keys(FILES).join(", ")}`);
    writeFileSync(file, text);
    const rounds = Array.from({ length: numbers.rounds }, () =>
      builds.map(({ checkout }) => validate(checkout)),
    );
    return builds.map((build, at) => [
      name,
      build.name,
      (text.length / MB).toFixed(1),
      ...[0, 2, 2, 0].map((digits, figure) =>
        median(rounds.map((round) => round[at]?.[figure] ?? Number.NaN)).toFixed(digits),
      ),
    ]);
  });
  const header = ["file", "build", "MB", "exit", "wall s", "CPU s", "peak MB"];
  console.log(isJson ? JSON.stringify([header, ...rows]) : textTable(header, rows));
} finally {
  rmSync(folder, { recursive: true });
}
