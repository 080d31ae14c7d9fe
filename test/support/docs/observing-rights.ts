import { readFileSync } from "node:fs";

/** The ACL rules that the manual lists for `failover: observe`. */
export function rightsForObserving(): readonly string[] {
  const page = readFileSync(
    new URL("../../../docs/how-to/migrate-from-sentinel.md", import.meta.url),
    "utf8",
  );
  const section = /### Rights for observing.*?\n#/s.exec(page)?.[0] ?? "";
  return [...section.matchAll(/`(\+[^`]+)`/g)].flatMap(([, rules = ""]) =>
    rules.replaceAll("\\", "").split(" "),
  );
}
