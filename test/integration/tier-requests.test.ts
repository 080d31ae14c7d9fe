/** Requests through duckctl's client while leaders are killed, and the responses of a deposed leader. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";

import { createTierClient } from "../../cli/client/tier-client.js";
import type { CloudEvent } from "../../common/events/cloud-event.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { eventually, USES_ETCD_STORE, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";

/** The number of concurrent writers. Each alternately adds and removes its own node. */
const LANES = 8;
const KILLS = 4;
const CALL_TIMEOUT_MS = 60_000;

longTest(
  "when leaders are killed during a stream of changes, no call fails and each change is applied exactly once",
  async (t) => {
    const tier = await startCoordinatorTier(t, { yaml: "clusters: {web: {type: tcp}}" });
    await tier.settled();
    const writer = startWriter(tier);
    atEnd(t, () => writer.stop());
    await eventually("the first changes", async () => writer.done() >= 50);

    for (let round = 0; round < KILLS; round++) {
      const leader = await tier.leader();
      await leader.program().kill();
      const before = writer.done();
      await eventually(
        "changes go on without it",
        async () => writer.done() >= before + 20 || writer.hasFailed(),
      );
      await leader.start();
      await untilConnected(tier);
    }
    await writer.stop();

    assert.deepEqual(writer.failures, []);
    t.diagnostic(`${writer.done()} changes over ${KILLS} killed leaders`);
    const out = await succeed(tier, "events", "--type", "nodes", "-o", "json");
    const messages = (JSON.parse(out) as readonly CloudEvent[]).map(({ data }) => data.message);
    for (const { addr, changes } of writer.lanes) {
      const seen = messages.filter((message) => message.endsWith(`"${addr}"`));
      const wanted = changes.map((what) => `${what} "${addr}"`);
      // The event history is bounded, so compare only the most recent changes.
      assert.deepEqual(seen, wanted.slice(-seen.length));
      assert.ok(seen.length > 0);
    }
  },
);

longTest("a paused leader that was replaced returns no stale data when it resumes", async (t) => {
  const tier = await startCoordinatorTier(t, { yaml: "clusters: {web: {type: tcp}}" });
  await tier.settled();
  const leader = await tier.leader();
  const others = tier.members.map(({ id }) => id).filter((id) => id !== leader.id);
  const added = await tier.duckctl("nodes", "add", "web", "10.0.0.1:80");
  assert.equal(added.code, 0, added.err);
  // Join tokens do not exist when the state is in etcd.
  const token = USES_ETCD_STORE
    ? null
    : (JSON.parse((await tier.duckctl("tokens", "create", "c9", "-o", "json")).out) as { id: string }).id;
  // Connect first, so that the requests queue in the paused leader's sockets ahead of the new leader's messages.
  const clients = Array.from({ length: 10 }, () => createGrpcClient(ControlService, leader.grpc));
  atEnd(t, () => {
    for (const client of clients) client.close();
  });
  await Promise.all(clients.map(({ call }) => call.listCoordinators({})));

  leader.program().signal("SIGSTOP");
  const pendingReads = Promise.all(
    clients.map(async ({ call }) =>
      Promise.all([call.listJoinTokens({}), call.listCoordinators({}), call.listNodes({})]),
    ),
  );
  const change = (...args: readonly string[]) =>
    eventually(args.join(" "), async () => (await tier.ask(others[0] ?? "", ...args)).code === 0);
  await change("nodes", "disable", "web", "10.0.0.1:80");
  if (token !== null) await change("tokens", "revoke", token);
  const witness = createGrpcClient(ControlService, tier.of(others[0] ?? "").grpc);
  atEnd(t, () => witness.close());
  const successor = await eventually("a successor", async () => {
    const seen = await witness.call.listCoordinators({}).catch(() => null);
    return seen !== null && others.includes(seen.leaderId) && seen;
  });
  leader.program().signal("SIGCONT");

  for (const [{ tokens }, { term, leaderId }, { nodes }] of await pendingReads) {
    assert.deepEqual(
      tokens.map(({ id, state }) => [id, state]),
      token === null ? [] : [[token, "revoked"]],
    );
    assert.equal(nodes[0]?.overlay, "disabled");
    assert.ok(term >= successor.term, `term ${term} is older than ${successor.term}`);
    // A later term may have any leader.
    if (term === successor.term) assert.equal(leaderId, successor.leaderId);
  }
});

longTest("a coordinator that was paused reports the age of its first responses", async (t) => {
  const tier = await startCoordinatorTier(t, {
    yaml: 'clusters: {web: {type: tcp, nodes: ["127.0.0.1:9"]}}',
  });
  await tier.settled();
  const leader = await tier.leader();
  const follower = tier.members.find(({ id }) => id !== leader.id) ?? leader;
  const readNodes = async () => {
    const answer = await fetch(`http://${follower.http}/api/v1/nodes`);
    return {
      age: Number(answer.headers.get("age")),
      isNew: (await answer.text()).includes('"overlay":"drain"'),
    };
  };
  await eventually("it is in touch", async () =>
    isDeepStrictEqual(await readNodes(), { age: 0, isNew: false }),
  );

  follower.program().signal("SIGSTOP");
  const { code } = await tier.ask(leader.id, "nodes", "drain", "web", "127.0.0.1:9");
  const waiting = Promise.all(Array.from({ length: 5 }, readNodes));
  await sleep(3_000);
  follower.program().signal("SIGCONT");

  assert.equal(code, 0);
  // The coordinator may process the missed update before the waiting requests.
  for (const { age, isNew } of await waiting) assert.ok(isNew || age >= 3, `${age} s`);
  await eventually("it is up to date", async () =>
    isDeepStrictEqual(await readNodes(), { age: 0, isNew: true }),
  );
});

/** A coordinator listens before its peers have reconnected. Killing another one in that time would lose the quorum. */
async function untilConnected(tier: CoordinatorTier): Promise<void> {
  for (const { id } of tier.members)
    await eventually(`${id} reaches the other coordinators`, async () => {
      const { code, out } = await tier.ask(id, "coordinators", "list", "-o", "json", "--stale");
      const rows = code === 0 ? (JSON.parse(out) as readonly { role: string; state: string }[]) : [];
      return rows.some(({ role }) => role === "leader") && rows.every(({ state }) => state !== "missing");
    });
}

type Lane = { readonly addr: string; readonly changes: ("added" | "removed")[] };

function startWriter(tier: CoordinatorTier) {
  const client = createTierClient(
    { servers: tier.members.map(({ grpc }) => grpc), tls: null },
    { isStale: false },
  );
  const failures: unknown[] = [];
  const lanes = Array.from({ length: LANES }, (_, at): Lane => ({
    addr: `10.0.0.${at + 1}:80`,
    changes: [],
  }));
  let isStopped = false;
  const call = { timeoutMs: CALL_TIMEOUT_MS };
  const work = lanes.map(async ({ addr, changes }) => {
    const node = { cluster: "web", addr };
    while (!isStopped) {
      try {
        const { isUnchanged } = await client.control.addNode({ node, isIdempotent: false }, call);
        assert.equal(isUnchanged, false);
        changes.push("added");
        await client.control.removeNode({ node }, call);
        changes.push("removed");
      } catch (thrown) {
        failures.push(thrown);
        return;
      }
    }
  });
  return {
    lanes,
    failures,
    hasFailed: () => failures.length > 0,
    done: () => lanes.reduce((sum, { changes }) => sum + changes.length, 0),
    stop: async () => {
      isStopped = true;
      await Promise.all(work);
      client.close();
    },
  };
}
