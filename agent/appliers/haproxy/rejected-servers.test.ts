import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { RejectedServers, uncommentRejected } from "./rejected-servers.js";

const TEXT = `backend web
  server a 10.0.0.1:80 weight 5 ssl ca-file /x # mine
  server b 10.0.0.2:80
`;
const ALERT =
  "[ALERT]    (7) : config : [/h.cfg:2] : 'server web/a' : Couldn't open the ca-file '/x' (No such file or directory).";

test("a rejected server is commented out regardless of its weight, and is retried later", async () => {
  const clock = new VirtualClock();
  const rejected = new RejectedServers(clock);
  assert.equal(rejected.commentOut(TEXT), TEXT);

  rejected.recordAlerts(TEXT, ALERT);
  assert.equal(rejected.hasNewRejections, true);
  const rest = rejected.commentOut(TEXT.replace("weight 5", "weight 0 disabled"));

  assert.match(
    rest,
    /^ {2}# HAProxy refuses it: server a 10\.0\.0\.1:80 weight 0 disabled ssl.*\n {2}server b /m,
  );
  assert.equal(uncommentRejected(rest), TEXT.replace("weight 5", "weight 0 disabled"));
  assert.deepEqual(rejected.warnings, [
    "server a is omitted because HAProxy rejected it: Couldn't open the ca-file '/x' (No such file or directory).",
  ]);
  rejected.forgetIfExpired();
  assert.notEqual(rejected.commentOut(TEXT), TEXT);
  await clock.advance(60_000);
  rejected.forgetIfExpired();
  assert.equal(rejected.commentOut(TEXT), TEXT);
});

test("an error in the user's lines, or one that is already known, causes no retry", () => {
  const rejected = new RejectedServers(new VirtualClock());
  const file = `frontend f\n  server own 10.0.0.9:80 ca-file /y\n${TEXT}`;
  rejected.commentOut(TEXT);

  rejected.recordAlerts(file, ALERT);
  assert.equal(rejected.hasNewRejections, false);
  rejected.recordAlerts(TEXT, ALERT);
  rejected.commentOut(TEXT);
  rejected.recordAlerts(TEXT, ALERT);
  assert.equal(rejected.hasNewRejections, false);
});

test("a server that an alert identifies by name is commented out, but not its namesake in another backend", () => {
  const rejected = new RejectedServers(new VirtualClock());
  const text = `backend shop
  server a 10.0.0.1:80
backend web
  server a 10.0.0.1:80 resolvers nobody
  server b 10.0.0.2:80
`;
  rejected.commentOut(text);

  rejected.recordAlerts(
    text,
    "[ALERT]    (7) : config : backend 'web', server 'a': unable to find required resolvers 'nobody'",
  );

  assert.equal(rejected.hasNewRejections, true);
  assert.equal(
    rejected.commentOut(text),
    text.replace("server a 10.0.0.1:80 res", "# HAProxy refuses it: $&"),
  );
  assert.match(rejected.warnings.join(), /^server a is omitted.*unable to find required resolvers 'nobody'$/);
});

test("a rejected parameter that may be a label is dropped, and any other omits its server", () => {
  const rejected = new RejectedServers(new VirtualClock());
  const text =
    "backend w\n  server a a:1 weight 2 ssl source git # x\n  server b b:1 source 10.0.0.1:x\n  server c c:1 proto h1\n";
  rejected.commentOut(text);

  rejected.recordAlerts(
    text,
    `[ALERT] (7) : config : [/h.cfg:2] : 'server w/a' : \n  'source git' : invalid address
[ALERT] (7) : config : [/h.cfg:3] : 'server w/b' : \n  'source 10.0.0.1:x' : invalid character
[ALERT] (7) : config : proxy 'w' : MUX protocol 'h1' is not usable for server 'c' at [/h.cfg:4].`,
  );

  assert.match(rejected.commentOut(text), /^ {2}server a a:1 weight 2 ssl # x/m);
  assert.equal(uncommentRejected(rejected.commentOut(text)), text);
  assert.match(rejected.omitted.join(), /^server b is omitted.*invalid character,server c is omitted.*MUX/);
});
