/** Field values that are meaningful to the programs under test. */
import type { FuzzTarget } from "./target.js";
import type { Vocabulary } from "./messages.js";

const ADDRS = ["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003", "[::1]:80", "unix:/tmp/x"];
const COUNTS = [0n, 1n, 2n, 10n, 1_000n];

export function vocabularyFor({ clusterId, members, impersonatedId }: FuzzTarget): Vocabulary {
  return {
    clusterId: ["", clusterId],
    cluster: ["web", "h1", "cache", "none"],
    clusterName: ["web", "none"],
    addr: ADDRS,
    addrs: [ADDRS],
    address: ADDRS,
    addresses: [["127.0.0.1"], []],
    host: ["h1", "h2"],
    check: ["http", "tcp", "info", "basic"],
    reason: ["refused", "timedOut", "new"],
    attributes: [{}],
    balancer: ["edge", "inner"],
    kind: ["haproxy", "envoy"],
    sequence: COUNTS,
    ageMs: [0, 1, 1e9],
    latencyMs: [0, 1.5],
    version: ["", "1.0.0"],
    isStale: [true, false],
    from: [impersonatedId],
    to: members.map(({ id }) => id),
    incarnation: [""],
    forwardedBy: ["", impersonatedId],
    networkIdentity: ["n1", ""],
    bootId: ["b1", "b2"],
    agentId: ["a2"],
    labels: [{}, { a: "b" }],
  };
}
