import assert from "node:assert/strict";
import { test } from "node:test";

import { attributeNotes } from "./attribute-notes.js";
import { parseConfigText } from "./load.js";

test("what a balancer's proxies cannot do for its nodes is told, with what comes nearest", () => {
  const notes = (type: string) =>
    attributeNotes(
      parseConfigText(
        `clusters: {web: {type: http, nodes: [{addr: "h:1", weight: 300, maxconn: 5, send_proxy: true}, {addr: "h:2", maxconn: 5}]}}
balancers: {edge: {type: ${type}, clusters: web}}`,
        "a.yaml",
        {},
      ).replicated,
    );

  assert.deepEqual(notes("haproxy"), [
    'load balancer edge: attribute "weight" of h:1: reduced to 256, the maximum in HAProxy',
  ]);
  assert.match(
    notes("nginx").join(),
    /^load balancer edge: attribute "maxconn" of h:1 and 1 more: ignored, because nginx has no request queue/,
  );
  assert.match(
    notes("envoy").join(),
    /^load balancer edge: attribute "send-proxy" of h:1: ignored, because Envoy does not support it/,
  );
});

test("ssl is reported as ignored only where nginx cannot apply it", () => {
  const notes = (keys: string) =>
    attributeNotes(
      parseConfigText(
        `clusters: {web: {type: http, nodes: [{addr: "h:1", ssl: true}]}}
balancers: {edge: {type: nginx, clusters: web, ${keys}}}`,
        "a.yaml",
        {},
      ).replicated,
    ).join();

  assert.equal(notes("mode: file, bind: 80"), "");
  assert.match(notes("mode: file, bind: 80, protocol: tcp"), /"ssl" of h:1: ignored/);
  assert.match(notes("mode: include"), /"ssl" of h:1: ignored/);
});
