import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { testProgram } from "../../test/support/test-program.js";
import { longTest } from "../../test/support/effort.js";
import { ClusterduckError } from "../errors.js";
import { createLogger, debugSelector } from "./logger.js";
import type { LoggerOptions } from "./logger.js";

function record(options: Partial<LoggerOptions> = {}) {
  const lines: string[] = [];
  const logger = createLogger({
    program: "duck-test",
    debug: "",
    write: (line) => lines.push(line),
    ...options,
  });
  return { logger, lines, parsed: () => lines.map((line) => JSON.parse(line) as Record<string, unknown>) };
}

test("a line is JSON with the level as a word, an ISO time, the program, the part and the event", () => {
  const { logger, parsed } = record();

  logger.child("health").child("verdict").info("node.state_changed", { node: "10.0.0.2:80", index: 7 });

  const [line] = parsed();
  assert.match(String(line?.["time"]), /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/);
  assert.deepEqual(
    { ...line, time: "" },
    {
      level: "info",
      time: "",
      program: "duck-test",
      part: "health:verdict",
      event: "node.state_changed",
      node: "10.0.0.2:80",
      index: 7,
    },
  );
});

test("a field cannot overwrite a standard key, and no key appears twice", () => {
  const { logger, lines, parsed } = record();

  logger.child("a").child("b").warn("x.y", { level: "fatal", event: "z", part: "c" });

  assert.equal(parsed()[0]?.["level"], "warn");
  assert.equal(parsed()[0]?.["level_"], "fatal");
  assert.equal(parsed()[0]?.["event"], "x.y");
  assert.equal(lines[0]?.split('"part":').length, 2);
});

test("an expected error is logged by message and code, a bug with its stack", () => {
  const { logger, parsed } = record();

  logger.error("a.failed", {
    error: new ClusterduckError("DISK_FAILED", "Cannot sync", {
      cause: new Error("EIO"),
      hint: "replace it",
    }),
  });
  logger.error("b.failed", { error: new TypeError("undefined is not a duck") });

  assert.deepEqual(parsed()[0]?.["error"], {
    message: "Cannot sync",
    code: "DISK_FAILED",
    hint: "replace it",
    cause: "EIO",
  });
  assert.match(String((parsed()[1]?.["error"] as { stack: string }).stack), /logger\.test/);
});

test("a gRPC status as a cause is logged by its details, or else its code", () => {
  const { logger, parsed } = record();

  for (const details of ["read ECONNRESET", ""]) {
    const cause = { code: "UNAVAILABLE", details, own: null };
    logger.warn("stream.lost", { error: new ClusterduckError("UNREACHABLE", "Cannot reach a:1", { cause }) });
  }

  assert.deepEqual(
    parsed().map(({ error }) => (error as { readonly cause: string }).cause),
    ["read ECONNRESET", "UNAVAILABLE"],
  );
});

test("DEBUG selects the debug lines of the parts it names", () => {
  const { logger, parsed } = record({ debug: "raft,health:*" });

  logger.debug("root");
  logger.child("raft").debug("raft");
  logger.child("raft").child("peer").debug("raft:peer");
  logger.child("health").debug("health");
  logger.child("health").child("vote").debug("health:vote");
  logger.child("api").debug("api");

  assert.deepEqual(
    parsed().map((line) => line["event"]),
    ["raft", "health", "health:vote"],
  );
  assert.equal(logger.child("raft").isDebugEnabled(), true);
  assert.equal(logger.child("api").isDebugEnabled(), false);
});

test("a DEBUG value of * selects everything, and exclusions win", () => {
  const everything = debugSelector("*");
  const allButRaft = debugSelector("-raft:*, *");

  assert.equal(everything(""), true);
  assert.equal(everything("raft:peer"), true);
  assert.equal(allButRaft("health"), true);
  assert.equal(allButRaft("raft"), false);
  assert.equal(allButRaft("raft:peer"), false);
  assert.equal(debugSelector("")("raft"), false);
  assert.equal(debugSelector("ra.t")("raft"), false);
});

test("a level above info silences info, except in loggers that DEBUG selects", () => {
  const { logger, parsed } = record({ level: "warn", debug: "raft" });

  logger.info("quiet");
  logger.child("raft").info("loud");

  assert.deepEqual(
    parsed().map((line) => line["event"]),
    ["loud"],
  );
});

test("a text line stays on one line whatever its fields contain", () => {
  const { logger, lines } = record({ isTextFormat: true, hasColours: false });

  logger.child("health").warn("node.state_changed", { node: "[::1]:80", detail: 'a "b"\n\u001b[31mred' });

  assert.match(
    lines[0] ?? "",
    /^\d\d:\d\d:\d\d\.\d{3} warn {2}node state changed node=\[::1\]:80 detail="a \\"b\\"\\n\\u001b\[31mred"\n$/,
  );
});

longTest("DUCK_LOG_FORMAT chooses between text and JSON, whatever standard error is", () => {
  const log = (format: string): string =>
    spawnSync(process.execPath, [...testProgram("logger-program"), "1", "down"], {
      env: { ...process.env, DUCK_LOG_FORMAT: format },
      encoding: "utf8",
    }).stderr;

  assert.match(log("text"), /^[\d:.]{12} info {2}node state changed to=down\n$/);
  assert.match(log("json"), /^\{"level":"info".*"event":"node\.state_changed","to":"down"\}\n$/);
  assert.match(log("xml"), /Invalid DUCK_LOG_FORMAT "xml": expected text or json/);
});

test("logging into a closed pipe does not end the program", () => {
  const command = [process.execPath, ...testProgram("logger-program"), "2000", "x".repeat(200)];

  const { stdout } = spawnSync("sh", ["-c", '{ "$@" 2>&1 1>&3 | true; } 3>&1', "sh", ...command], {
    encoding: "utf8",
  });

  assert.equal(stdout, "alive\n");
});

test("very long strings are truncated", () => {
  const { logger, lines } = record();
  const long = "x".repeat(1_000_000);

  logger.warn("envoy.refused", {
    proxy: long,
    error: new ClusterduckError("INVALID_ARGUMENT", long, { hint: long }),
  });

  assert.ok((lines[0]?.length ?? 0) < 40_000);
});

test("a JSON line has no character that a reader could take for a line break", () => {
  const { logger, lines, parsed } = record();
  const name = "a\u2028b\u2029c\u0085d\re\\\u2028";

  logger.warn("envoy.refused", { name });

  assert.match(lines.join(""), /^[ -~]+\n$/);
  assert.equal(parsed()[0]?.["name"], name);
});

test("a text line has no raw line separator or control character", () => {
  const lines = [];
  const logger = createLogger({ program: "test", isTextFormat: true, write: (line) => lines.push(line) });
  const name = "a\u2028b\u0085c\u009b2Jd\u202ee\u001b[31m";

  logger.warn("envoy.refused", { name, metadata: { [name]: 1, "line\nbreak": 2 } });

  assert.match(lines.join(""), /^[ -~]+\n$/);
});
