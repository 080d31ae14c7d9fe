import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parseConfigText } from "../../../common/config/load.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { temporaryFolder } from "../../../test/support/coordinator-program.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { TokenFiles } from "./token-files.js";

const [OLD, NEW] = ["o".repeat(48), "n".repeat(48)];

test("a token file is reread, and accepts nothing while it is invalid", async (t) => {
  const file = join(temporaryFolder(t), "token");
  writeFileSync(file, OLD);
  const clock = new VirtualClock();
  const errors: string[] = [];
  const tokens = new TokenFiles({ adminTokenFile: file }, clock, {
    ...silentLogger,
    error: (event) => void errors.push(event),
  });
  const acceptedWith = async (text: string | null): Promise<readonly string[]> => {
    if (text === null) rmSync(file);
    else writeFileSync(file, text);
    await clock.advance(3_000);
    return [OLD, NEW, "", "short"].filter((token) => tokens.find("admin", token) !== null);
  };

  assert.equal(tokens.find("agent", OLD), null);
  assert.deepEqual(await acceptedWith(`${OLD}\r\n\n${NEW}\n`), [OLD, NEW]);
  assert.deepEqual(await acceptedWith("short"), []);
  assert.deepEqual(await acceptedWith(null), []);
  assert.deepEqual(await acceptedWith(NEW), [NEW]);
  assert.deepEqual(errors, ["token_file.invalid", "token_file.invalid"]);
});

test("an invalid token file prevents the start, and the error quotes no token", (t) => {
  const file = join(temporaryFolder(t), "token");
  for (const [text, problem] of [
    ["\n", "the file is empty"],
    [`${OLD}\nshort`, "line 2 has 5 characters, must have 32 to 1024"],
    [OLD.repeat(30), "line 1 has 1440 characters, must have 32 to 1024"],
    [`${OLD} ${NEW}`, "line 1 has a space, or a character that is not printable ASCII"],
    [`${OLD}\n`.repeat(17), "it has 17 tokens, the limit is 16"],
  ] as const) {
    writeFileSync(file, text);

    assert.throws(() => new TokenFiles({ agentTokenFile: file }, new VirtualClock(), silentLogger), {
      message: `Cannot use coordinator.agent_token_file "${file}": ${problem}`,
    });
  }
});

test("join_token_file and a tls section with only a CA need each other", () => {
  const parse = (settings: string) => () => parseConfigText(`agent: { ${settings} }`, "/agent.yaml");

  assert.throws(parse("tls: { ca: a }"), /set agent\.join_token_file/);
  assert.throws(parse("join_token_file: t"), /needs tls/);
  assert.throws(parse("join_token_file: t, tls: { ca: a, cert: b, key: c }"), /without cert and key/);
});
