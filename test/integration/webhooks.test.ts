/** Webhook triggers of a real coordinator, and how duckctl shows them. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { longTest } from "../support/effort.js";
import { respondWith, startReceiver } from "../support/receiver.js";
import { startTestTier } from "../support/test-tier.js";

const SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

type Plan = {
  readonly actions: readonly { readonly does: string; readonly env: Readonly<Record<string, string>> }[];
  readonly event: string;
};

test("a webhook is retried until it succeeds, and no output reveals its URL path or secret", async (t) => {
  const { url, received } = await startReceiver(t, [
    respondWith(503),
    respondWith(200, "thanks for /hooks/T0K3N"),
  ]);
  const tier = await startTestTier({
    yaml: `
clusters:
  web:
    type: tcp
    pass_without_checks: true
    nodes: []
    triggers:
      - {name: tell, on: [nodes], do: [{type: webhook, url: "${url}/hooks/T0K3N", secret: ${SECRET}}]}
`,
  });
  t.after(() => tier.stop());

  await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
  const { out: runs } = await tier.eventually(["triggers", "runs", "web", "tell", "-o", "json"], ({ out }) =>
    out.includes('"succeeded"'),
  );

  assert.deepEqual(
    received.map((each) => [each.url, (JSON.parse(each.body) as { type: string }).type]),
    [
      ["/hooks/T0K3N", "nodes"],
      ["/hooks/T0K3N", "nodes"],
    ],
  );
  assert.equal(new Set(received.map(({ headers }) => headers["webhook-id"])).size, 1);
  assert.match(runs, /200 OK\\nthanks for \(secret\)/);
  const shown = [
    runs,
    (await tier.duckctl("config", "show")).out,
    (await tier.duckctl("triggers", "list", "-o", "wide")).out,
    (await tier.duckctl("triggers", "run", "web", "tell", "--dry-run")).out,
    (await tier.duckctl("events", "-o", "json")).out,
  ];
  for (const text of shown) assert.doesNotMatch(text, /T0K3N|whsec_/);
});

longTest("a trigger can be tried as a dry run, as a test, and as a real run", async (t) => {
  const { url, received } = await startReceiver(t, [respondWith(204)]);
  const tier = await startTestTier({
    yaml: `
clusters:
  web:
    type: tcp
    pass_without_checks: true
    nodes: ["10.0.0.1:80"]
    triggers:
      - name: tell
        on: [state]
        env: {KEY: hunter2}
        do: [{type: webhook, url: "${url}"}, {type: shell, commands: ['echo "$NODE"']}]
`,
  });
  t.after(() => tier.stop());

  const planned = await tier.duckctl("triggers", "run", "web", "tell", "--dry-run", "-o", "json");
  const beforeTest = received.length;
  const tested = await tier.duckctl("triggers", "test", "tell");
  const afterTest = await tier.duckctl("triggers", "runs", "web", "-o", "json");
  const run = await tier.duckctl("triggers", "run", "web", "tell");
  const { out } = await tier.eventually(["triggers", "runs", "web", "-o", "json"], (runs) =>
    runs.out.includes('"succeeded"'),
  );

  const { actions, event } = JSON.parse(planned.out) as Plan;
  assert.deepEqual(
    actions.map(({ does, env }) => [does, env["NODE"], env["KEY"]]),
    [
      [`webhook: ${url}`, undefined, undefined],
      ['shell: echo "$NODE"', "10.0.0.1:80", "(hidden)"],
    ],
  );
  assert.equal((JSON.parse(event) as { cluster: string }).cluster, "web");
  assert.equal(beforeTest, 0);
  assert.match(tested.out, /succeeded +204 No Content\n.*skipped +Commands are not run in a test/);
  assert.deepEqual(JSON.parse(afterTest.out), []);
  const testNotes = received.map(({ body }) => (JSON.parse(body) as { test?: string }).test);
  assert.deepEqual(testNotes, ["This is a test, not a real event", undefined]);
  assert.match(run.out, /^trigger web\/tell started as run \d+\.0; /);
  assert.match(out, /10\.0\.0\.1:80/);
});
