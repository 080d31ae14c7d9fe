import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../load.js";
import { socketWarnings } from "./socket-warnings.js";

test("only HAProxy sockets with $ or a comma in their path get a warning", () => {
  const yaml = `
clusters: {web: {type: http}}
balancers:
  a: {type: haproxy, clusters: [web], mode: include, path: "/a,b", stats_socket: "/a,b.sock", reload: {master: "/a b"}}
agent: {proxies: {b: {path: /b, reload: {master: /a$b}}}}`;

  assert.deepEqual(
    socketWarnings(parseConfigText(yaml, "a.yaml", {})).map((each) => each.split(", because")[0]),
    [
      'load balancer a: HAProxy cannot listen on stats_socket "/a,b.sock"',
      'agent.proxies.b: HAProxy cannot listen on reload.master "/a$b"',
    ],
  );
});
