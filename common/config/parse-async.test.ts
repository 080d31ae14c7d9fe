import assert from "node:assert/strict";
import { ChildProcess } from "node:child_process";
import { test } from "node:test";
import { longTest } from "../../test/support/effort.js";
import { Lexer } from "yaml";
import { parseConfigText } from "./load.js";
import { parseConfigAsync } from "./parse-async.js";

const NAME = "/etc/clusterduck/clusterduck.yaml";
const ENV = { PORT: "81" };

function yamlOf(nodes: number, last = ""): string {
  const addrs = Array.from({ length: nodes }, (_, at) => `      - 10.1.${at >> 8}.${at & 255}:\${PORT}`);
  return `clusters:\n  web:\n    type: http\n    nodes:\n${addrs.join("\n")}\n${last}`;
}

for (const [size, nodes] of [
  ["small", 3],
  ["large", 5_000],
] as const) {
  test(`a ${size} configuration gives the same result as synchronous parsing`, async () => {
    assert.deepEqual(
      await parseConfigAsync(yamlOf(nodes), NAME, ENV),
      parseConfigText(yamlOf(nodes), NAME, ENV),
    );
  });

  test(`a ${size} configuration gives the same problems as synchronous parsing`, async () => {
    const text = yamlOf(nodes, "    polciy: {}\nclustres: {}\n");
    const read = () => parseConfigText(text, NAME, ENV);

    const found = await parseConfigAsync(text, NAME, ENV).catch((error: unknown) => error);

    assert.throws(read, found as Error);
    assert.match(String(found), /polciy[\s\S]*clustres/);
  });
}

test("an oversized text is rejected with the same error as in synchronous parsing", async () => {
  await assert.rejects(parseConfigAsync("#".repeat(17 * 1024 * 1024), NAME, ENV), {
    code: "CONFIG_UNREADABLE",
    message: /the limit is 16 MiB/,
    hint: "Check that this is the right file.",
  });
});

test("a text full of mistakes is not parsed in the calling process", async (t) => {
  const lex = t.mock.method(Lexer.prototype, "lex");

  await assert.rejects(parseConfigAsync('"'.repeat(60_000), "/x.yaml", {}), { code: "CONFIG_INVALID" });

  assert.equal(lex.mock.callCount(), 0);
  await parseConfigAsync(yamlOf(1), NAME, ENV);
  assert.ok(lex.mock.callCount() > 0, "a short text is parsed in this process");
});

test("the event loop keeps running while a large configuration is parsed", async () => {
  let turns = 0;
  const timer = setInterval(() => turns++, 5);

  await parseConfigAsync(yamlOf(20_000), NAME, ENV);

  clearInterval(timer);
  assert.ok(turns >= 20, `${turns} turns of the event loop`);
});

test("concurrent requests each get their own result", async () => {
  const texts = [100, 200, 300].map((nodes) => yamlOf(nodes));

  const read = await Promise.all(texts.map((text) => parseConfigAsync(text, NAME, ENV)));

  assert.deepEqual(
    read,
    texts.map((text) => parseConfigText(text, NAME, ENV)),
  );
});

longTest("a request that arrives while the idle parser is exiting starts a new parser", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  await parseConfigAsync(yamlOf(300), NAME, ENV);

  t.mock.timers.tick(60_000);
  const read = await parseConfigAsync(yamlOf(400), NAME, ENV);

  assert.deepEqual(read, parseConfigText(yamlOf(400), NAME, ENV));
});

longTest("a killed parser process fails one request, and the next request starts another", async (t) => {
  const text = yamlOf(5_000);
  // Each request references the parser's process before it sends the text.
  t.mock.method(
    ChildProcess.prototype,
    "ref",
    function (this: ChildProcess) {
      this.ref();
      t.mock.method(this, "send", () => this.kill("SIGKILL"));
    },
    { times: 1 },
  );

  await assert.rejects(parseConfigAsync(text, NAME, ENV), {
    code: "COMMAND_FAILED",
    message: /the parser process was killed by SIGKILL/,
  });

  assert.equal((await parseConfigAsync(text, NAME, ENV)).replicated.clusters["web"]?.nodes.length, 5_000);
});
