import assert from "node:assert/strict";
import { test } from "node:test";
import { infoOptions } from "../../../common/config/checks/info.js";
import { parseInfo } from "../../../common/redis/info-text.js";
import { CHECKED_LINES, redisFactsOf, evaluateInfo } from "./evaluate-info.js";
import { findingOfError, classifyErrorReply } from "./replies.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import { parseRole, roleFromHello, roleFromInfo } from "../../../common/redis/role.js";

type Given = {
  role?: unknown;
  info?: Record<string, string | number>;
  options?: object;
  minReplicas?: number;
  pingSeconds?: number;
};

function evaluate({
  role = ["master", 100, []],
  info = {},
  options = {},
  minReplicas,
  pingSeconds,
}: Given): string {
  const text = Object.entries(info).map(([name, value]) => `${name}:${value}`);
  const finding = evaluateInfo(
    {
      role: parseRole(role),
      fields: parseInfo(["# Section", ...text, ""].join("\r\n"), CHECKED_LINES),
      minReplicasToWrite: minReplicas ?? null,
      pingSeconds: pingSeconds ?? null,
    },
    infoOptions.parse(options),
  );
  if (finding.outcome !== "passed") return `${finding.outcome}/${finding.reason}`;
  return finding.facts?.["standby"] ?? "passed";
}

const replica = ["slave", "10.0.0.1", 6379, "connected", 100];
const lost = ["slave", "10.0.0.1", 6379, "connect", -1];

test("each server state in INFO and ROLE gets its outcome and reason", () => {
  const cases: readonly (readonly [Given, string])[] = [
    [{}, "passed"],
    [{ role: ["sentinel", []] }, "inconclusive/mismatch"],
    // An unknown role passes unless `require_role` is set.
    [{ role: ["arbiter"] }, "passed"],
    [{ role: ["arbiter"], options: { require_role: "primary" } }, "inconclusive/mismatch"],
    [
      { role: ["active-replica", "10.0.0.1", 6379, "connect", -1], options: { require_role: "primary" } },
      "passed",
    ],
    [{ info: { loading: 1, loading_eta_seconds: 3 } }, "degraded/loading"],
    [{ info: { loading: 0, async_loading: 1 } }, "degraded/loading"],
    [{ info: { cluster_state: "fail" } }, "degraded/notServing"],
    [{ info: { aof_last_write_status: "err" } }, "degraded/notWritable"],
    [{ info: { rdb_last_bgsave_status: "err" } }, "passed"],
    [{ info: { maxmemory: 10, used_memory: 11, maxmemory_policy: "noeviction" } }, "degraded/notWritable"],
    [{ info: { maxmemory: 10, used_memory: 11, maxmemory_policy: "allkeys-lru" } }, "passed"],
    [
      {
        info: {
          maxmemory: 10,
          used_memory: 12,
          mem_not_counted_for_evict: 3,
          maxmemory_policy: "noeviction",
        },
      },
      "passed",
    ],
    [{ role: replica, info: { maxmemory: 10, used_memory: 11, maxmemory_policy: "noeviction" } }, "passed"],
    [{ info: { min_slaves_good_slaves: 1 } }, "passed"],
    [{ info: { min_slaves_good_slaves: 1 }, minReplicas: 2 }, "degraded/notWritable"],
    [{ info: { min_slaves_good_slaves: 0 } }, "degraded/notWritable"],
    [{ info: { paused_actions: "write" } }, "degraded/notWritable"],
    [{ info: { connected_clients: 5, maxclients: 5 } }, "degraded/connectionLimit"],
    [{ options: { require_role: "replica" } }, "it is a primary, and the health check requires a replica"],
    [
      {
        role: lost,
        info: { db0: "keys=1", master_link_status: "down" },
        options: { require_role: "primary" },
      },
      "degraded/staleReplica",
    ],
    [{ role: replica, info: { master_link_status: "up", master_last_io_seconds_ago: 3 } }, "passed"],
    [
      { role: replica, info: { master_last_io_seconds_ago: 12 }, options: { max_lag: "2s" } },
      "degraded/staleReplica",
    ],
    [
      {
        role: replica,
        info: { slave_read_repl_offset: 30, slave_repl_offset: 10 },
        options: { max_lag_bytes: 19 },
      },
      "degraded/staleReplica",
    ],
  ];
  for (const [given, expected] of cases) assert.equal(evaluate(given), expected, JSON.stringify(given));
});

test("the silence of an idle primary is not lag, and a max_lag below the ping period gives a warning", () => {
  const linked = { master_link_status: "up", master_last_io_seconds_ago: 10 };
  const lag = (given: Given): string => evaluate({ role: replica, options: { max_lag: "5s" }, ...given });

  assert.equal(lag({ info: linked }), "passed");
  assert.equal(lag({ info: { ...linked, master_last_io_seconds_ago: 12 } }), "degraded/staleReplica");
  assert.equal(lag({ info: linked, pingSeconds: 2 }), "degraded/staleReplica");
  const finding = evaluateInfo(
    { role: parseRole(replica), fields: new Map(), minReplicasToWrite: null, pingSeconds: null },
    infoOptions.parse({ max_lag: "5s" }),
  );
  assert.match(
    (finding.outcome === "passed" && finding.warnings?.join()) || "",
    /max_lag is 5s, .* every 10 s/,
  );
});

test("a replica that never synced fails, and one that lost its primary follows stale_replica", () => {
  const never = { master_link_status: "down", master_link_down_since_seconds: -1, master_repl_offset: 0 };
  const old = { ...never, master_link_down_since_seconds: 1_790_000_000 };
  const wasSynced = { master_link_status: "down", master_link_down_since_seconds: 5, master_repl_offset: 0 };

  assert.equal(evaluate({ role: lost, info: never }), "failed/staleReplica");
  assert.equal(evaluate({ role: lost, info: old }), "failed/staleReplica");
  // A server that was restarted or demoted with its data is stale, but not empty.
  assert.equal(evaluate({ role: lost, info: { ...never, db0: "keys=1" } }), "degraded/staleReplica");
  assert.equal(evaluate({ role: lost, info: { ...never, master_repl_offset: 9 } }), "degraded/staleReplica");
  assert.equal(evaluate({ role: lost, info: wasSynced }), "degraded/staleReplica");
  assert.equal(
    evaluate({ role: lost, info: wasSynced, options: { stale_replica: "failed" } }),
    "failed/staleReplica",
  );
  assert.equal(evaluate({ role: lost, info: wasSynced, options: { stale_replica: "allowed" } }), "passed");
});

test("the role is read from INFO if ROLE is forbidden", () => {
  const fields = parseInfo(
    "role:slave\r\nmaster_host:::1\r\nmaster_port:6379\r\nmaster_link_status:up\r\nslave_repl_offset:7\r\n",
    CHECKED_LINES,
  );

  assert.deepEqual(roleFromInfo(fields), {
    kind: "replica",
    primary: "[::1]:6379",
    link: "connected",
    offset: 7,
  });
});

test("roles are parsed from KeyDB replies, including several primaries, and from HELLO", () => {
  const peer = ["active-replica", "10.0.0.1", 6379, "connected", 1];

  assert.equal(parseRole(peer).kind, "active-replica");
  assert.equal(parseRole([peer, peer]).kind, "active-replica");
  assert.equal(parseRole([replica, replica]).kind, "replica");
  assert.equal(roleFromInfo(parseInfo("role:active-replica\r\n")).kind, "active-replica");
  assert.equal(roleFromHello(["server", "redis", "mode", "standalone", "role", "master"]).kind, "primary");
  const helloRole = roleFromHello(["server", "redis", "mode", "cluster", "role", "replica"]);
  assert.ok(helloRole.kind === "replica" && helloRole.primary === "", "HELLO does not tell whom it follows");
  assert.equal(redisFactsOf({ role: helloRole, fields: new Map() })["primary"], undefined);
  assert.equal(roleFromHello(["server", "redis", "mode", "sentinel"]).kind, "sentinel");
});

test("a replica that rejects a write passes as a standby, with the reason", () => {
  const finding = findingOfError(new ReplyError("READONLY You can't write against a read only replica."));

  assert.equal(finding.outcome, "passed");
  assert.equal(finding.facts?.["role"], "replica");
  assert.match(finding.facts?.["standby"] ?? "", /^it rejects writes \(READONLY/);
});

test("error replies are classified by their prefix or text", () => {
  const cases = {
    "LOADING Redis is loading the dataset in memory": "degraded/loading",
    "BUSY Redis is busy running a script": "degraded/busy",
    "MISCONF Redis is configured to save RDB snapshots": "degraded/notWritable",
    "OOM command not allowed when used memory > 'maxmemory'.": "degraded/notWritable",
    "NOREPLICAS Not enough good replicas to write.": "degraded/notWritable",
    "MASTERDOWN Link with MASTER is down": "degraded/staleReplica",
    "NOAUTH Authentication required.": "inconclusive/auth",
    "WRONGPASS invalid username-password pair": "inconclusive/auth",
    "NOPERM this user has no permissions": "inconclusive/auth",
    "ERR max number of clients reached": "degraded/connectionLimit",
    "ERR unknown command 'X'": "inconclusive/mismatch",
    "CROSSSLOT Keys in request don't hash to the same slot": "inconclusive/mismatch",
    "UNWELL said a script": "failed/mismatch",
  };
  for (const [message, expected] of Object.entries(cases)) {
    const { outcome, reason } = classifyErrorReply(message);
    assert.equal(`${outcome}/${reason}`, expected, message);
  }
});

test("a fenced server is reported as fenced, not as disconnected from a primary", () => {
  const role = parseRole(["slave", "127.0.0.1", 0, "connect", -1]);
  const fields = parseInfo("db0:keys=1\r\nmaster_link_status:down\r\n");

  const finding = evaluateInfo(
    { role, fields, minReplicasToWrite: null, pingSeconds: null },
    infoOptions.parse({}),
  );

  assert.match(finding.outcome === "passed" ? "" : finding.detail, /^fenced until the coordinators/);
});

test("the detail of a problem, which becomes the node's cause, stays true while the problem lasts", () => {
  const cases: readonly (readonly [role: unknown, info: string, options: object])[] = [
    [replica, "loading:1\r\nloading_eta_seconds:N", {}],
    [lost, "master_link_status:down\r\nmaster_link_down_since_seconds:N", {}],
    [replica, "master_last_io_seconds_ago:N", { max_lag: "2s" }],
    [replica, "slave_repl_offset:0\r\nslave_read_repl_offset:N", { max_lag_bytes: 1 }],
  ];
  for (const [role, info, options] of cases) {
    const [early, late] = ["20", "900"].map((figure) => {
      const fields = parseInfo(`${info.replace("N", figure)}\r\n`);
      const replies = { role: parseRole(role), fields, minReplicasToWrite: null, pingSeconds: null };
      const finding = evaluateInfo(replies, infoOptions.parse(options));
      assert.ok(finding.outcome !== "passed", info);
      return finding.detail;
    });

    assert.equal(early, late);
  }
});
