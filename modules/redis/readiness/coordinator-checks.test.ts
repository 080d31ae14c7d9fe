import assert from "node:assert/strict";
import { test } from "node:test";

import { createGrpcServer } from "../../../common/grpc/server.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { atEnd } from "../../../test/support/at-end.js";
import { MemberClients } from "../../../coordinator/members/member-clients.js";
import { checkCoordinators } from "./coordinator-checks.js";
import type { ServerProbe } from "./host-probe.js";

type Outcome = (Partial<ServerProbe> & { readonly backupError?: string }) | Error | "missing";

const REFUSED = { failure: "connection", error: "ECONNREFUSED" };

for (const [name, leader, follower, expected] of [
  ["both reach the server", {}, {}, /^ok: /],
  ["the server is down", REFUSED, REFUSED, /^ok: /],
  ["a follower has no route", {}, REFUSED, /^failed in status: Coordinator c2 .*db:6379 .*although c1 can$/],
  ["the leader has no route", REFUSED, {}, /^failed in status: Coordinator c1 .*although c2 can$/],
  [
    "a follower has a stale password",
    {},
    { failure: "login" },
    /^failed in status: .*c2 .*password is rejected/,
  ],
  [
    "a file is missing and the server is down",
    REFUSED,
    { failure: "files" },
    /^failed in status: .*c2 .*files/,
  ],
  ["a name resolves differently", {}, { runId: "b" }, /^failed in status: .*different Redis servers/],
  ["a backup folder is unusable", {}, { backupError: "EACCES" }, /^warning in status: .*c2 .*EACCES$/],
  ["a follower is down", {}, "missing", /^warning: .*c2 .*unavailable$/],
  ["a follower hangs", {}, new Error("No response"), /^warning: .*c2 .*No response$/],
] as const)
  test(`the coordinators check when ${name}`, async () => {
    const lines = await check({ c1: [leader], c2: [follower] });

    assert.equal(lines.length, 1);
    assert.match(lines.join(), expected);
  });

test("status reports a coordinator whose version lacks the probe, until it is upgraded", async (t) => {
  const listen = { kind: "tcp", host: "127.0.0.1", port: 0 } as const;
  const server = await createGrpcServer({ listen, logger: silentLogger, services: [], tls: null });
  atEnd(t, () => server.close(0));
  const clients = new MemberClients(() => server.address, null);
  atEnd(t, () => clients.close());

  const outcome = await clients
    .to("c2")
    .probeCluster({})
    .catch((thrown: unknown) => thrown as Error);

  assert.match(
    (await check({ c1: [{}], c2: [outcome] })).join(),
    /^warning in status: .*c2 .*older version$/,
  );
  await assertResolves(outcome, /^Upgrade (\w+) to the version of the leader/);
});

test("a coordinator that does not respond to the probe is verified after its restart", () =>
  assertResolves(new Error("No response"), /^Check the log of (\w+), and restart it/));

test("a server that stops or restarts between two probes is not blamed on a coordinator", async () => {
  assert.match((await check({ c1: [{}, REFUSED], c2: [REFUSED] })).join(), /^ok: /);
  assert.match((await check({ c1: [{}, { runId: "b" }], c2: [{ runId: "b" }] })).join(), /^ok: /);
});

test("the backup folder does not matter if backups are off", async () => {
  assert.match((await check({ c1: [{ backupError: "EACCES" }] }, 0)).join(), /^ok: /);
});

/** Replaces the coordinator that the hint names with one that works. */
async function assertResolves(outcome: Outcome, remedy: RegExp): Promise<void> {
  const outcomes = { c1: [{}], c2: [outcome] };
  const [item] = await itemsOf(outcomes, 3);
  const [, id = ""] = remedy.exec(item?.hint ?? "") ?? assert.fail(item?.hint);

  assert.match((await check({ ...outcomes, [id]: [{}] })).join(), /^ok: /);
}

async function check(outcomes: Record<string, Outcome[]>, backups = 3): Promise<string[]> {
  return (await itemsOf(outcomes, backups)).map(
    ({ result, isInStatus, message }) => `${result}${isInStatus ? " in status" : ""}: ${message}`,
  );
}

/** Each probe takes a coordinator's next outcome. The last one repeats. */
function itemsOf(outcomes: Record<string, Outcome[]>, backups: number) {
  return checkCoordinators(
    "cache",
    { backups },
    {
      signal: new AbortController().signal,
      coordinators: {
        members: () =>
          Object.entries(outcomes).map(([id, [first]]) => ({
            id,
            state: first === "missing" ? first : "answers",
          })),
        probe: async (id) => {
          const list = outcomes[id] ?? [];
          const next = list.length > 1 ? list.shift() : list[0];
          if (next instanceof Error) throw next;
          assert.ok(typeof next === "object");
          const server = { addr: "db:6379", runId: "a", failure: "", error: "", ...next };
          return { servers: [server], backupError: next.backupError ?? "" };
        },
      },
    },
  );
}
