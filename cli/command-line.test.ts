import assert from "node:assert/strict";
import { test } from "node:test";
import { runDuckctl } from "../test/support/duckctl.js";

test("help COMMAND prints the same text as COMMAND --help", async () => {
  const help = await runDuckctl(["help", "nodes", "drain"]);

  assert.equal(help.code, 0);
  assert.match(help.out, /duckctl nodes drain/);
  assert.deepEqual(help, await runDuckctl(["nodes", "drain", "--help"]));
});

test("each shell's completion script calls a command that prints words with descriptions", async () => {
  for (const shell of ["bash", "zsh", "fish"])
    assert.match((await runDuckctl(["completion", shell])).out, /duckctl __complete -- /);

  assert.match((await runDuckctl(["__complete", "--", "nodes", "dra"])).out, /^drain\t.+\n$/);
  assert.equal((await runDuckctl(["completion", "csh"])).code, 2);
});

test("a command's details appear in its own help, but not in the list of commands or in completions", async () => {
  const own = await runDuckctl(["config", "validate", "--help"]);
  const list = await runDuckctl(["config", "--help"]);
  const completion = await runDuckctl(["__complete", "--", "config", "vali"]);

  assert.match(own.out, /needs no coordinator\n\nAlso loads the plugins/);
  assert.match(list.out, /validate a configuration file/);
  assert.doesNotMatch(list.out, /plugins/);
  assert.match(completion.out, /^validate\t[^\n]*needs no coordinator\n$/);
});

test("the top-level help lists the exit codes", async () => {
  const { out } = await runDuckctl(["--help"]);

  assert.match(out, /^Exit codes:\n {2}0 +success\n[^]*^ {2}130 +interrupted/m);
});
