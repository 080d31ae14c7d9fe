/**
 * The recorded public interface: one text file per kind, one entry per line.
 * An entry names something that users rely on. An entry of the form "X requires Y" names something they must supply.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export type Entries = readonly string[];

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));
export const BASELINE = join(ROOT, "test/interface/baseline");
export const PROTO_BASELINE = join(BASELINE, "proto.binpb");

const REQUIRES = " requires ";

export function requirement(owner: string, name: string): string {
  return `${owner}${REQUIRES}${name}`;
}

/** What breaks a user of `baseline`: entries that are gone, and new requirements of entries that existed. */
export function breakingChanges(baseline: Entries, current: Entries): Entries {
  const [before, now] = [new Set(baseline), new Set(current)];
  const removed = [...before].filter((entry) => !isRequirement(entry) && !now.has(entry));
  const required = [...now].filter(
    (entry) => isRequirement(entry) && !before.has(entry) && before.has(entry.split(REQUIRES)[0] ?? ""),
  );
  return [...removed.map((entry) => `removed: ${entry}`), ...required.map((entry) => `new: ${entry}`)];
}

/** The baseline after a release. A requirement that the release dropped may not come back. */
export function extended(baseline: Entries, release: Entries): Entries {
  return [...new Set([...baseline.filter((entry) => !isRequirement(entry)), ...release])].sort();
}

/** Empty for a kind that was never recorded. */
export function readBaseline(kind: string): Entries {
  return existsSync(fileOf(kind)) ? readFileSync(fileOf(kind), "utf8").trimEnd().split("\n") : [];
}

export function writeBaseline(kind: string, entries: Entries): void {
  writeFileSync(fileOf(kind), `${entries.join("\n")}\n`);
}

function fileOf(kind: string): string {
  return join(BASELINE, `${kind}.txt`);
}

function isRequirement(entry: string): boolean {
  return entry.includes(REQUIRES);
}
