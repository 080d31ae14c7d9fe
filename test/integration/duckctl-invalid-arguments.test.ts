/**
 * Every duckctl command rejects invalid arguments with a clear error and the documented exit code, never a stack trace.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { Command } from "commander";
import { buildProgram } from "../../cli/command-line.js";
import { loadCommand } from "../../cli/commands/commands.js";
import { SILENT_IO } from "../../cli/io.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { runDuckctl } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startTestTier } from "../support/test-tier.js";

const JUNK = [
  "",
  "../..",
  "/",
  "web/",
  "-1",
  "NaN",
  "shop/nowhere",
  "x".repeat(3_000),
  "☃",
  "a b",
  "__proto__",
];
const JUNK_VALUES = ["", "junk!", "-5", "1e99", "99999999999999999999", "NaN", "☃"];
/** Any other value could be created as a folder. */
const JUNK_FOLDERS = ["", "/dev/null/nothing"];
/** Commands that change the caller's files. A value that a coordinator rejects may be a valid name for them. */
const LOCAL = new Set(["contexts", "tls", "gen-tls", "secrets", "sentinels"]);
/** The documented exit codes for an invalid call: usage, not found and conflict. */
const EXPECTED = new Set([2, 3, 6]);
/** The exit code when a local command cannot read or write a file, or when the editor fails. */
const FAILED = 1;

type Leaf = { readonly path: readonly string[]; readonly command: Command };

function leavesOf(command: Command, path: readonly string[] = []): readonly Leaf[] {
  if (command.commands.length === 0) return [{ path, command }];
  return command.commands
    .filter((child) => !["help", "__complete"].includes(child.name()))
    .flatMap((child) => leavesOf(child, [...path, child.name()]));
}

longTest("every command rejects invalid arguments with a clear error", async (t) => {
  const tier = await startTestTier({
    yaml: "clusters: {shop: {type: tcp, nodes: ['127.0.0.1:9'], health_checks: [{type: tcp}]}}",
  });
  atEnd(t, () => tier.stop());
  const home = await temporaryFolder(t);
  const env = { DUCK_SERVER: tier.coordinator.grpcAddress, EDITOR: "false", HOME: home };
  const context = { io: { ...SILENT_IO, env }, exit: () => undefined };
  const program = buildProgram(context);
  for (const command of program.commands) await loadCommand(command, context);
  const leaves = leavesOf(program);
  let calls = 0;
  const assertRejected = async (words: readonly string[], maySucceed: boolean): Promise<void> => {
    const { code, err, out } = await runDuckctl(words, { env });
    calls += 1;
    const what = `${words.map((word) => JSON.stringify(word.slice(0, 40))).join(" ")}: ${code} ${err}${out}`;
    assert.doesNotMatch(err, /Unexpected|\n +at /, what);
    if (maySucceed && code === 0) return;
    assert.ok(
      EXPECTED.has(code) || (code === FAILED && (LOCAL.has(words[0] ?? "") || words[1] === "edit")),
      what,
    );
    assert.match(err, /^(.*\n)*error: /, what);
  };

  for (const { path, command } of leaves) {
    const positionals = command.registeredArguments;
    const isLocal = LOCAL.has(path[0] ?? "");
    const hasFolder = command.options.some(({ long }) => long === "--dir");
    const folder = hasFolder ? [`--dir=${join(home, "tls")}`] : [];
    await assertRejected([...path, "--nonsense"], false);
    if (!positionals.some(({ variadic }) => variadic)) {
      await assertRejected([...path, ...Array<string>(positionals.length + 1).fill("x")], false);
    }
    if (positionals.some(({ required }) => required)) await assertRejected([...path], false);
    // `snapshot` would create a file with any of the other names.
    const words = path[0] === "snapshot" ? JUNK.filter((word) => word === "" || word.includes("/")) : JUNK;
    if (positionals.length > 0) {
      for (const word of words)
        await assertRejected(
          [...path, ...positionals.map(() => word), ...folder],
          // Any string is a valid name for an access token.
          isLocal || path[0] === "ls" || word === "/" || path.join(" ") === "access create",
        );
    }
    const given = [
      ...positionals
        .filter(({ required }) => required)
        .map((positional) => (/addr/.test(positional.name()) ? "127.0.0.1:1" : "api")),
      ...folder,
    ];
    for (const { long, required, optional, flags } of command.options) {
      if (long === undefined || long === null || long === "--follow") continue;
      if (!required && !optional) await assertRejected([...path, ...given, `${long}=x`], false);
      else
        for (const value of flags.includes("<directory>") ? JUNK_FOLDERS : JUNK_VALUES)
          await assertRejected([...path, ...given, `${long}=${value}`], isLocal || path.length === 1);
    }
  }

  assert.ok(leaves.length > 25 && calls > 300, `${leaves.length} commands, ${calls} calls`);
});
