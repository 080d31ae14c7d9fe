import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { RefusedServers, withRefused } from "./refused-servers.js";

const TEXT = `backend web
  server a 10.0.0.1:80 weight 5 ssl ca-file /x # mine
  server b 10.0.0.2:80
`;
const COMPLAINT =
  "[ALERT]    (7) : config : [/h.cfg:2] : 'server web/a' : Couldn't open the ca-file '/x' (No such file or directory).";

test("a server that HAProxy refuses waits behind a #, whatever its weight, and is tried again later", async () => {
  const clock = new VirtualClock();
  const refused = new RefusedServers(clock);
  assert.equal(refused.without(TEXT), TEXT);

  refused.learn(TEXT, COMPLAINT);
  assert.equal(refused.hasNews, true);
  const rest = refused.without(TEXT.replace("weight 5", "weight 0 disabled"));

  assert.match(
    rest,
    /^ {2}# HAProxy refuses it: server a 10\.0\.0\.1:80 weight 0 disabled ssl.*\n {2}server b /m,
  );
  assert.equal(withRefused(rest), TEXT.replace("weight 5", "weight 0 disabled"));
  assert.deepEqual(refused.warnings, [
    "server a is omitted because HAProxy rejected it: Couldn't open the ca-file '/x' (No such file or directory).",
  ]);
  refused.begin();
  assert.notEqual(refused.without(TEXT), TEXT);
  await clock.advance(60_000);
  refused.begin();
  assert.equal(refused.without(TEXT), TEXT);
});

test("what is wrong elsewhere, or known already, is no reason for another try", () => {
  const refused = new RefusedServers(new VirtualClock());
  const file = `frontend f\n  server own 10.0.0.9:80 ca-file /y\n${TEXT}`;
  refused.without(TEXT);

  refused.learn(file, COMPLAINT);
  assert.equal(refused.hasNews, false);
  refused.learn(TEXT, COMPLAINT);
  refused.without(TEXT);
  refused.learn(TEXT, COMPLAINT);
  assert.equal(refused.hasNews, false);
});

test("a server that HAProxy names without its line is left out, too, and not another one of its name", () => {
  const refused = new RefusedServers(new VirtualClock());
  const text = `backend shop
  server a 10.0.0.1:80
backend web
  server a 10.0.0.1:80 resolvers nobody
  server b 10.0.0.2:80
`;
  refused.without(text);

  refused.learn(
    text,
    "[ALERT]    (7) : config : backend 'web', server 'a': unable to find required resolvers 'nobody'",
  );

  assert.equal(refused.hasNews, true);
  assert.equal(refused.without(text), text.replace("server a 10.0.0.1:80 res", "# HAProxy refuses it: $&"));
  assert.match(refused.warnings.join(), /^server a is omitted.*unable to find required resolvers 'nobody'$/);
});
