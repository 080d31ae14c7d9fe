/** A test that forbids a log event passes forever once the event is renamed, so every name in a test must exist. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const FOLDERS = ["agent", "cli", "common", "coordinator", "modules", "test"];
/** `subject.what_happened` as a whole string, a whole regular expression, or one of its alternatives. */
const NAME = /(?<=["/|(])[a-z_]+\\?\.[a-z_]+(?=["/|]|\)\/)/g;
const LOGGED_SUBJECT = /(?<=\.(?:debug|info|warn|error)\(\s*["`])[a-z_]+(?=\.)/g;
/** File names, host names and gRPC channel options have the same form. */
const NOT_AN_EVENT =
  /\.([cm]?js|ts|ya?ml|json|cfg|conf|sock|pem|key|crt|log|pid|env|md|sh|snap|snapshot|service|example|test)$|^grpc\.\w+_ms$/;
const CONFIG_KEY = /^agent\.(id|exec_checks|state_dir)$|^coordinator\.(data_dir|listen|http|control_group)$/;
/** These tests make up their own events. */
const EXEMPT = ["common/logging/logger.test.ts", "test/event-names.test.ts"];

test("every log event that a test or a benchmark names occurs in the source", () => {
  const files = FOLDERS.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" }).map((name) => join(folder, name)),
  ).filter((file) => file.endsWith(".ts") && !file.includes("node_modules") && !EXEMPT.includes(file));
  const isTest = (file: string): boolean => /^test\/|\.test\.ts$/.test(file);
  const read = (file: string): string => readFileSync(join(ROOT, file), "utf8");
  const unknownIn = unknownEventFinder(
    files
      .filter((file) => !isTest(file))
      .map(read)
      .join("\n"),
  );

  const unknown = files
    .filter(isTest)
    .flatMap((file) => unknownIn(read(file)).map((name) => `${file}: ${name}`));

  assert.deepEqual(unknown, [], "use the event's current name, or extend NOT_AN_EVENT or CONFIG_KEY");
  assert.deepEqual(unknownIn(String.raw`"failover.failed" /failover\.made_up/ event === "gone.too"`), [
    "failover.made_up",
    "gone.too",
  ]);
});

function unknownEventFinder(source: string): (text: string) => readonly string[] {
  const subjects = new Set(source.match(LOGGED_SUBJECT));
  const known = new Set(source.match(/(?<=["`])[a-z_]+\.[a-z_]+/g));
  return (text) =>
    [...new Set(text.match(NAME))]
      .map((name) => name.replace("\\", ""))
      .filter((name) => !known.has(name) && !NOT_AN_EVENT.test(name) && !CONFIG_KEY.test(name))
      .filter((name) => subjects.has(name.split(".")[0] ?? "") || text.includes(`event === "${name}"`));
}
