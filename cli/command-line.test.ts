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
