/** bin/map-trace.js maps the stack traces of the built programs to source lines. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** Prints a stack trace when the program installs its first listener on `process`, or writes its output. */
const TRACER = `Error.stackTraceLimit = 50;
  const trace = () => console.error(new Error("traced").stack);
  process.on("newListener", trace);
  process.stdout.write = trace;`;

for (const program of ["duckctl", "duck-agent", "duck-coordinator"])
  test(`a stack trace of ${program} is mapped to the source lines of its calls`, () => {
    const args = [`--import=data:text/javascript,${TRACER}`, join(ROOT, "bin", `${program}.js`), "--version"];
    const { stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });

    const mapped = mapTrace(stderr);

    assert.match(stderr, new RegExp(`${program}\\.js:\\d+:\\d+`));
    const calls = [...mapped.matchAll(/[( ]([\w/-]+\.ts):(\d+):(\d+)/g)].map(([, file = "", line, column]) =>
      textAt(file, Number(line), Number(column)),
    );
    assert.ok(calls.length > 0, mapped);
    assert.ok(
      calls.some((call) => /^(write|parseAsync)\(/.test(call)),
      calls.join("\n"),
    );
  });

test("each function of a bundle is mapped to its declaration", () => {
  const lines = readFileSync(join(ROOT, "dist/bundles/duck-agent.js"), "latin1").split("\n");
  const frames = lines.flatMap((text, at) =>
    // The bundler appends a number to a name that is used twice.
    [...text.matchAll(/(?<=\bfunction )([a-z]\w*?)\d*\(/g)].map(
      ({ 1: name, index }) => `${name} duck-agent.js:${at + 1}:${index + 1}\n`,
    ),
  );

  const mapped = [...mapTrace(frames.join("")).matchAll(/^(\w+) (?!node_modules)(\S+\.ts):(\d+):(\d+)$/gm)];

  const wrong = mapped.filter(
    ([, name = "", file = "", line, column]) => !textAt(file, Number(line), Number(column)).startsWith(name),
  );
  assert.ok(mapped.length > 500);
  assert.deepEqual(
    wrong.map(([frame]) => frame),
    [],
  );
});

test("a trace inside a JSON log line is mapped, and other text is unchanged", () => {
  const other = "at listOnTimeout (node:internal/timers:1:2)\nat duck-unknown.js:3:4\n";

  const mapped = mapTrace(`{"stack":"Error\\n    at run (duckctl.js:500:1)"}\n${other}`);

  assert.match(mapped, /^\{"stack":"Error\\n {4}at run \(\S+\/\S+:\d+:\d+\)"\}\n/);
  assert.ok(mapped.endsWith(other));
});

function mapTrace(input: string): string {
  const { status, stdout, stderr } = spawnSync(process.execPath, [join(ROOT, "bin/map-trace.js")], {
    input,
    encoding: "utf8",
  });
  assert.equal(status, 0, stderr);
  return stdout;
}

/** The rest of a source line. Lines and columns start at 1. */
function textAt(file: string, line: number, column: number): string {
  return (
    readFileSync(join(ROOT, file), "utf8")
      .split("\n")
      [line - 1]?.slice(column - 1) ?? ""
  );
}
