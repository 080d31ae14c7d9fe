import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../../common/config/load.js";
import { rejoinPeersOf } from "./rejoin.js";

const [LISTED, UNLISTED] = ["127.0.0.1:9910", "127.0.0.2:9910"];

function peersOfUnlisted(settings: string): readonly string[] {
  const yaml = `coordinator: {${settings}}
transports: [{type: raft, address: "${UNLISTED}", bootstrap: ["${LISTED}"], passphrase_file: secret, replace_dead_after: 30s}]`;
  return rejoinPeersOf(parseConfigText(yaml, "test.yaml", {}).coordinator, UNLISTED);
}

test("a removed coordinator that is not in its bootstrap list rejoins only as the pod of a StatefulSet", () => {
  assert.deepEqual(peersOfUnlisted(""), []);
  assert.deepEqual(peersOfUnlisted("kubernetes: {stateful_set: coordinator}"), [LISTED]);
});
