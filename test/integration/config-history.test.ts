import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { runDuckctl, startTestTier } from "../support/test-tier.js";

const SECRET = "hunter2";
const CHECK = `{type: http, basic_auth: {username: a, password: ${SECRET}}}`;
const textOf = (web: string): string => `clusters: {web: {type: http, ${web}}}\n`;
const FIRST = textOf(`nodes: ["127.0.0.1:1"], health_checks: [${CHECK}]`);

type Revision = {
  readonly revision: number;
  readonly by: string;
  readonly why: string;
  readonly what: string;
};

test("every configuration is kept with who applied it and why, and can be shown, compared and applied again", async (context) => {
  const tier = await startTestTier({ yaml: FIRST });
  atEnd(context, () => tier.stop());
  const file = join(tier.folder, "next.yaml");
  const apply = async (text: string, ...more: readonly string[]) => {
    writeFileSync(file, text);
    return succeed(tier, "config", "apply", file, ...more);
  };
  const history = async (): Promise<readonly Revision[]> =>
    JSON.parse(await succeed(tier, "config", "history", "-o", "json")) as Revision[];

  await apply(textOf(`nodes: ["127.0.0.1:1", "127.0.0.2:1"]`), "--reason", "more people");
  const [second, first] = await history();
  assert.ok(first !== undefined && second !== undefined);
  assert.deepEqual([second.why, second.what], ["more people", 'changed "web"']);
  assert.match(second.by, /^user /);
  assert.match(first.by, /^file of coordinator /);
  assert.match(await succeed(tier, "audit", "list"), /apply configuration +more people/);

  // An earlier revision is shown with masked secrets, and that output can still be applied.
  const shown = await succeed(tier, "config", "show", "--at", String(first.revision));
  assert.match(shown, /password: masked-secret-/);
  assert.equal((await tier.duckctl("config", "diff")).out.includes(SECRET), false);
  const diff = await tier.duckctl("config", "diff", "--from", String(first.revision));
  assert.equal(diff.code, 1);
  assert.match(diff.out, /^\+ node web\/127\.0\.0\.2:1$/m);
  await apply(shown.replace("127.0.0.1", "127.0.0.3"));
  assert.match((await tier.duckctl("config", "diff")).out, /^\+ node web\/127\.0\.0\.3:1$/m);

  // The history survives a restart, and a revert creates a new revision.
  await tier.restart();
  const before = await history();
  const revert = ["config", "revert", String(second.revision)];
  const late = await tier.duckctl(...revert, "--if-revision", String(second.revision));
  assert.equal(late.code, 6, late.err);
  assert.match(await succeed(tier, ...revert, "--dry-run"), /^\+ node web\/127\.0\.0\.2:1$/m);
  assert.deepEqual(await history(), before);
  await succeed(tier, ...revert, "--reason", "too early");
  const [reverted, ...rest] = await history();
  assert.equal(reverted?.why, `revert to revision ${second.revision}: too early`);
  assert.deepEqual(rest, before);
  assert.match(
    await succeed(tier, "nodes", "list", "-o", "name"),
    /^web\/127\.0\.0\.1:1\nweb\/127\.0\.0\.2:1\n$/,
  );
  assert.equal(await succeed(tier, ...revert), "");

  const unknown = await tier.duckctl("config", "revert", "999999");
  assert.equal(unknown.code, 3);
  assert.match(unknown.err, /No configuration revision 999999: the history has 4 revisions, from \d+ to \d+/);
});

longTest(
  "an interactive revert needs confirmation, and fails if the configuration changes during the prompt",
  async (context) => {
    const tier = await startTestTier({ yaml: textOf(`nodes: ["127.0.0.1:1"]`) });
    atEnd(context, () => tier.stop());
    const file = join(tier.folder, "next.yaml");
    const apply = async (addr: string): Promise<void> => {
      writeFileSync(file, textOf(`nodes: ["${addr}"]`));
      await succeed(tier, "config", "apply", file, "--yes");
    };
    const first = (await succeed(tier, "config", "history", "-o", "name")).trim();
    await apply("127.0.0.2:1");
    const revert = (prompt: () => Promise<string>) =>
      runDuckctl(["config", "revert", first], { env: { DUCK_SERVER: tier.coordinator.grpcAddress }, prompt });

    const refused = await revert(async () => {
      await apply("127.0.0.3:1");
      return "yes";
    });
    const declined = await revert(async () => "no");

    assert.equal(refused.code, 6, refused.err);
    assert.match(refused.out, /^\+ node web\/127\.0\.0\.1:1$/m);
    assert.equal(declined.code, 1);
    assert.equal(await succeed(tier, "nodes", "list", "-o", "name"), "web/127.0.0.3:1\n");
  },
);
