import assert from "node:assert/strict";
import { test } from "node:test";

import { CONFIG_DEFAULTS } from "../../../../common/config/defaults.js";
import { BY_INITIAL_PRIMARY } from "../../../../common/model/redis/failover.js";
import {
  NOW_MS,
  aServer as anyServer,
  aView,
  someEvidence,
} from "../../../../test/support/failover-views.js";
import { nodeRecord } from "../../../../test/support/fake-replica.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import { toleranceChecks } from "../../readiness/tolerance-checks.js";
import { assess } from "../reports/assessment.js";
import { pairId } from "./confirmed-writes.js";
import { missingProof } from "../plan/plan-proof.js";
import { plan } from "../plan/plan.js";
import type { ClusterView, ServerView } from "../view.js";

type Options = Partial<ClusterView> & { waitReplicas?: number; roster?: object; compares?: true };

/** A process that never restarted has its first address as its run ID. */
const aServer: typeof anyServer = (addr, status, changes) =>
  anyServer(addr, status && { runId: addr, ...status }, changes);

function viewOf(servers: readonly ServerView[], { waitReplicas = 1, roster, ...changes }: Options = {}) {
  const members = Object.fromEntries(servers.map(({ addr }) => [addr, { runId: addr }]));
  const inSync = { behindSinceMs: null, exclusion: null };
  const evidence = someEvidence({
    runId: "a:1",
    replicas: Object.fromEntries(servers.slice(1).map(({ addr }) => [addr, { ...inSync, runId: addr }])),
    roster: { waitReplicas, members, ...roster },
  });
  return aView(servers, { policy: { ...CONFIG_DEFAULTS.failover, waitReplicas }, evidence, ...changes });
}

/** The next action, or the promotion and its record. Without `compares`, a comparison finds a difference. */
function outcome(servers: readonly ServerView[], options: Options = {}): string {
  const view = viewOf(servers, options);
  const action = plan(view);
  if (action.kind === "wait")
    return action.problems.map(({ message, hint }) => `${message} | ${hint}`).join();
  if (action.kind === "refuse") return `refuse: ${action.problem.message}`;
  if (action.kind === "compare" && options.compares !== true) {
    const statusOf = (addr: string) => servers.find((each) => each.addr === addr).status;
    const id = pairId(statusOf(action.addr), statusOf(action.target));
    const comparison = { id, isEqual: false, failures: 1, retryAtMs: NOW_MS + 1 };
    const differing = (each: ServerView) => ({ ...each, attempts: { ...each.attempts, comparison } });
    return outcome(servers.map(differing), options);
  }
  if (action.kind !== "begin") return `${action.kind} ${action.addr ?? ""}`;
  const inProgress = { ...view.record, id: "3", to: action.choice.addr, end: null };
  const { addr, confirmedWrites } = plan({ ...view, inProgress });
  return `promote ${addr}: ${confirmedWrites.proof}: ${confirmedWrites.detail}`;
}

const exited = aServer("a:1", null, {
  node: nodeRecord("cache", "a:1", { role: "primary", state: "down", isConclusive: true }),
  failure: { kind: "refused", message: "refused" },
  writableMs: NOW_MS - 60_000,
});
const fenced = (addr: string, status: Partial<ServerStatus> = {}) =>
  aServer(addr, { role: "fenced", ...status });
const silent = (addr: string) => aServer(addr, null);
const fromRdb = (offset: number) => ({ runId: "new", offset, hasBacklog: false, linkDownMs: null });
const FROM_AOF = { ...fromRdb(0), replicationId: "other", hasAof: true, aofBytes: 5_000 };
const ABORTED = { abortedId: 3 };
const DURABLE = { roster: { durable: { addr: "a:1", aofBytesMin: 2_048 } } };
const promoting = (addr: string, isForced: boolean) => ({
  request: { kind: "promote", addr, isForced } as const,
});

test("the loss of the primary alone promotes the replica that is furthest ahead, once both are detached", () => {
  assert.equal(outcome([exited, fenced("b:1", { offset: 1_001 }), aServer("c:1", {})]), "detach c:1");
  assert.match(
    outcome([exited, fenced("b:1"), fenced("c:1", { offset: 1_001 })]),
    /^promote c:1: complete: /,
  );
});

test("failover waits for a replica that may have confirmed a write, and says what --force may lose", () => {
  const servers = [exited, silent("b:1"), fenced("c:1")];

  assert.match(
    outcome(servers),
    /waits for a:1 and b:1, which may hold confirmed writes that c:1 lacks.*may lose the writes since .* \| Bring back a:1 and b:1.*promote cache c:1 --force$/,
  );
  assert.match(outcome(servers, promoting("c:1", false)), /^refuse: Failover waits for a:1 and b:1/);
  assert.match(outcome(servers, promoting("c:1", true)), /^promote c:1: none: .*forced.*b:1/);
});

test("status names the missing servers while the primary flaps, and as soon as a new leader has looked", () => {
  const problem = (writableMs: number | null) => {
    const primary = aServer("a:1", null, { respondedMs: NOW_MS - 1_000, writableMs });
    return missingProof(viewOf([primary, silent("b:1"), fenced("c:1")]))?.message ?? "";
  };

  assert.match(problem(NOW_MS - 30_000), /waits for a:1 and b:1/);
  assert.match(problem(null), /waits for a:1 and b:1/);
  assert.equal(problem(NOW_MS - 1_000), "");
});

test("a proven replica that lagged for long does not hide a primary that probably has more", () => {
  const lagging = (addr: string) => ({ [addr]: { runId: addr, behindSinceMs: 0, exclusion: "lagging" } });
  const servers = [fenced("a:1", FROM_AOF), fenced("b:1", { offset: 10 }), fenced("c:1", { offset: 10 })];
  const evidence = { ...viewOf(servers).evidence, replicas: { ...lagging("b:1"), ...lagging("c:1") } };

  assert.match(
    outcome(servers, { evidence }),
    /waits for an operator.*a:1 has 100 keys, and forcing it may lose what its AOF lacks/,
  );
});

test("the hint has the operator stop a primary that may still run", () => {
  assert.match(outcome([silent("a:1"), silent("b:1"), fenced("c:1")]), /stop Redis on a:1 .* only then run/);
});

test("a replica that cannot be promoted, or has never synced, counts like any other", () => {
  const node = nodeRecord("cache", "b:1", { overlay: { kind: "maintenance" } });

  for (const changes of [{ isOutOfService: true, node }, { isForeign: true }])
    assert.match(outcome([exited, aServer("b:1", null, changes), fenced("c:1")]), /waits for a:1 and b:1/);
});

test("five servers with WAIT 2 survive the loss of two, but not of three", () => {
  const rest = [silent("b:1"), fenced("d:1"), fenced("e:1")];

  assert.match(outcome([exited, fenced("c:1"), ...rest], { waitReplicas: 2 }), /^promote c:1: complete/);
  assert.match(outcome([exited, silent("c:1"), ...rest], { waitReplicas: 2 }), /waits for a:1, c:1 and b:1/);
});

test("a higher wait_replicas does not apply to the writes from before the change", () => {
  const options = { waitReplicas: 2, roster: { waitReplicas: 1 } };

  assert.match(outcome([exited, silent("b:1"), fenced("c:1")], options), /waits for/);
  assert.match(
    outcome([exited, silent("b:1"), fenced("c:1")], { waitReplicas: 2 }),
    /^promote c:1: complete/,
  );
});

test("a replica in its first sync, or one that has flushed older data, does not hold up a failover", () => {
  const members = {
    "a:1": { runId: "a:1" },
    "b:1": { runId: "b:1", idleId: "own" },
    "c:1": { runId: "c:1" },
  };
  const flushed = (offset: number) => fenced("b:1", { keys: 0, hasBacklog: false, offset });

  assert.match(
    outcome([exited, fenced("b:1", { replicationId: "own", keys: 0 }), fenced("c:1")], {
      roster: { members },
    }),
    /^promote c:1: complete/,
  );
  assert.match(outcome([exited, flushed(900), fenced("c:1")]), /^promote c:1: complete/);
  assert.match(outcome([exited, flushed(1_001), fenced("c:1")]), /waits for a:1,/);
});

test("once all servers are back, a flushed replica has nothing to wait for, but an empty snapshot may hold a deletion", () => {
  const withEmpty = (status: object) =>
    outcome([
      fenced("a:1", fromRdb(950)),
      fenced("b:1", { offset: 1_000, keys: 0, hasBacklog: false, ...status }),
    ]);

  assert.match(withEmpty({}), /^promote a:1: surviving/);
  assert.match(withEmpty(fromRdb(1_000)), /waits for an operator/);
});

test("a restarted replica is no witness until the primary is back to be compared too", () => {
  const replicas = [fenced("b:1", fromRdb(900)), fenced("c:1")];

  assert.match(outcome([exited, ...replicas]), /waits for a:1,/);
  assert.match(
    outcome([fenced("a:1", fromRdb(950)), ...replicas]),
    /^promote c:1: surviving: .*a:1 and b:1 may have lost/,
  );
});

test("the diverged writes of a former primary prevent no proof, unless it has accepted more after an unfenced restart", () => {
  const history = [
    { id: "id", endOffset: null },
    { id: "old", endOffset: 500 },
  ];
  const withOffset = (offset: number): string => {
    const previous = { id: "old", endOffset: 700 };
    const former = fenced("c:1", { ...fromRdb(offset), replicationId: "restart", previous });
    const servers = [fenced("a:1", fromRdb(950)), fenced("b:1", fromRdb(950)), former];
    return outcome(servers, { evidence: { ...viewOf(servers).evidence, history } });
  };

  assert.match(withOffset(700), /^promote a:1/);
  assert.match(withOffset(750), /waits for an operator/);
});

test("a fenced primary that never restarted resumes without any replica", () => {
  assert.match(outcome([fenced("a:1"), silent("b:1"), silent("c:1")]), /^promote a:1: complete/);
});

test("a fenced primary does not resume past missing servers of which one may have been promoted", () => {
  const node = nodeRecord("cache", "b:1", { state: "down", isConclusive: true });
  const rival = aServer("b:1", null, { node, failure: exited.failure, ...ABORTED });

  assert.match(outcome([fenced("a:1"), rival, silent("c:1")]), /waits for b:1 and c:1/);
});

test("the primary's AOF decides only if it was durable, and has not shrunk", () => {
  const replicas = [
    fenced("b:1", { ...FROM_AOF, replicationId: "b", keys: 99 }),
    fenced("c:1", { offset: 950 }),
  ];
  const after = (status: Partial<ServerStatus>, options = {}) =>
    outcome([fenced("a:1", { ...FROM_AOF, ...status }), ...replicas], options);

  assert.match(after({}, DURABLE), /^promote a:1: complete/);
  assert.match(after({}), /waits for an operator/);
  assert.match(after({ aofBytes: 1_000 }, DURABLE), /waits for an operator/);
  assert.match(
    after({ keys: 0, aofBytes: 88 }, { roster: { durable: { addr: "a:1", aofBytesMin: 64 } } }),
    /waits for an operator/,
  );
});

test("servers that have lost their offsets are compared key by key", () => {
  const [a, b] = [fenced("a:1", FROM_AOF), fenced("b:1", { ...FROM_AOF, replicationId: "b" })];
  const compared = (changes: object, target = a) => {
    const comparison = {
      id: pairId(b.status, target.status),
      isEqual: false,
      failures: 0,
      retryAtMs: Infinity,
      ...changes,
    };
    return outcome([a, { ...b, attempts: { ...b.attempts, comparison } }], { compares: true });
  };

  assert.equal(outcome([a, b], { compares: true }), "compare b:1");
  assert.match(compared({}), /are being compared/);
  assert.match(compared({ isEqual: true }), /^promote a:1: surviving/);
  assert.equal(compared({ isEqual: true }, fenced("a:1", { ...FROM_AOF, runId: "earlier" })), "compare b:1");
  assert.match(compared({ failures: 1, retryAtMs: NOW_MS + 1 }), /waits for an operator(?!.*compared)/);
  assert.equal(compared({ failures: 1, retryAtMs: NOW_MS }), "compare b:1");
});

test("an empty primary is not resumed past a replica that has not synced since its restart", () => {
  const empty = { ...FROM_AOF, keys: 0, aofBytes: 0 };
  const members = { "a:1": { runId: "a:1" }, "b:1": { runId: "b:1" }, "c:1": { runId: "new", idleId: "c" } };
  const servers = [
    fenced("a:1", empty),
    fenced("b:1", { ...empty, replicationId: "b" }),
    fenced("c:1", { ...FROM_AOF, replicationId: "c" }),
  ];

  assert.match(outcome(servers, { roster: { members } }), /waits for an operator/);
});

test("a new node with data does not replace an empty first primary that can confirm writes", () => {
  const empty = aServer("a:1", { role: "primary", keys: 0, connectedReplicas: 1 });
  const added = aServer("c:1", { role: "primary", replicationId: "own" }, { isForeign: true });
  const record = { ...aView([]).record, by: BY_INITIAL_PRIMARY };

  assert.match(
    outcome([empty, aServer("b:1", { isLinkUp: true, keys: 0 }), added], { record }),
    /c:1 joined with/,
  );
});

test("a fenced primary gives way to a server that an aborted failover had promoted", () => {
  const promoted = { replicationId: "next", previous: { id: "id", endOffset: 1_000 }, offset: 1_100 };
  const rival = aServer("b:1", { role: "fenced", ...promoted }, ABORTED);

  assert.match(outcome([fenced("a:1"), rival, fenced("c:1", promoted)]), /^promote b:1: complete/);
});

test("an aborted change does not count once the primary has worked again", () => {
  const rival = aServer("b:1", { role: "fenced", ...FROM_AOF, replicationId: "b", keys: 99 }, ABORTED);
  const servers = [fenced("a:1", FROM_AOF), rival];

  assert.match(outcome(servers, DURABLE), /waits for an operator/);
  assert.match(outcome(servers, { roster: { ...DURABLE.roster, settledId: 3 } }), /^promote a:1: complete/);
});

test("a primary that has copied another server's data is not taken for whole", () => {
  const overwritten = fenced("a:1", { replicationId: "outside", keys: 0, linkDownMs: 0 });

  assert.match(
    outcome([overwritten, fenced("b:1"), silent("c:1")]),
    /waits for c:1, which may hold confirmed writes that b:1 lacks/,
  );
});

test("restored coordinators do not rely on their roster", () => {
  assert.match(outcome([exited, fenced("b:1")]), /^promote b:1: complete/);
  assert.match(outcome([exited, fenced("b:1")], { mayBeRestored: true }), /waits for a:1/);
});

test("a process counts once if its address has changed, and the hint explains servers that are no members or no nodes", () => {
  const roster = {
    members: { "a:1": { runId: "a:1" }, "b:1": { runId: "b:1" }, "old:1": { runId: "moved" } },
  };

  assert.match(
    outcome([exited, fenced("b:1"), fenced("c:1", { runId: "moved" })], { roster }),
    /^promote b:1: complete/,
  );
  assert.match(
    outcome([exited, fenced("b:1"), fenced("c:1")], { roster }),
    /duckctl nodes add cache old:1.*c:1 is new/,
  );
});

test("status understates no loss if the primary's AOF has shrunk", () => {
  const servers = [fenced("a:1", { ...FROM_AOF, aofBytes: 1_000 }), silent("b:1")];

  assert.match(outcome(servers, DURABLE), /forcing it may lose any confirmed write/);
  assert.match(outcome(servers), /forcing it may lose .*up to 2 s/);
});

test("status recommends no server while another one that responds may have newer data", () => {
  const restarted = fenced("c:1", { ...FROM_AOF, keys: 110 });
  const wiped = fenced("a:1", { ...FROM_AOF, replicationId: "a", keys: 0, aofBytes: 0 });

  for (const primary of [exited, wiped])
    for (const request of [{}, promoting("b:1", false), promoting("c:1", false)]) {
      const text = outcome([primary, fenced("b:1"), restarted], request);
      assert.match(text, /b:1 has 100 keys.*c:1 has 110 keys/);
      assert.doesNotMatch(text, /promote cache [abc]:1|Promote [abc]:1/);
    }
});

test("a removed replica that is added again during the outage is promoted if it is ahead", () => {
  const readded = aServer("c:1", { role: "fenced", offset: 1_100 }, { isForeign: true });

  assert.match(outcome([exited, fenced("b:1"), readded]), /^promote c:1: complete/);
});

test("a failover that waits names a damaged replica that is ahead of the intact one", () => {
  const view = viewOf([exited, fenced("b:1", { hasFailedWrites: true, offset: 1_050 }), fenced("c:1")]);

  assert.match(
    missingProof(view, 0).message,
    /b:1 has .* may lose the replicated writes that have failed on it/,
  );
  assert.match(missingProof(view, 0).message, /confirmed writes that c:1 lacks/);
});

test("the checklist fails while the failover waits", () => {
  const [item] = toleranceChecks("cache", assess(viewOf([exited, silent("b:1"), fenced("c:1")]), "a:1"));

  assert.match(`${item.result}: ${item.message}`, /^failed: Failover waits for a:1 and b:1/);
});

test("the checklist says which losses the cluster survives at present", () => {
  const linked = (addr: string, status = {}) => aServer(addr, { isLinkUp: true, ...status });
  const item = (replicas: readonly ServerView[], options: Options = {}) => {
    const onlineReplicas = replicas.flatMap(({ addr, status }) =>
      status === null ? [] : { addr, isActive: true },
    );
    const view = viewOf([aServer("a:1", { role: "primary", onlineReplicas }), ...replicas], options);
    const [{ result, message }] = toleranceChecks("cache", assess(view, "a:1"));
    return `${result}: ${message}`;
  };
  const three = [linked("b:1"), linked("c:1"), linked("d:1")];

  assert.match(item(three.slice(1)), /^ok: .* if the primary alone is lost\. /);
  assert.match(item(three.slice(1), DURABLE), /^ok: .* or if all servers restart/);
  assert.match(item([linked("b:1"), silent("c:1")]), /^failed: .*would wait.*c:1/);
  assert.match(item([linked("b:1"), linked("c:1", { runId: "new" })]), /^failed: .*would wait.*c:1/);
  const damaged = (addr: string) => linked(addr, { hasFailedWrites: true });
  assert.match(item([damaged("b:1"), linked("c:1")]), /^failed: .*could wait.*have failed on b:1 /);
  assert.match(
    item([...three, damaged("e:1")], { waitReplicas: 2 }),
    /^warning: .* the primary alone .*failed on e:1/,
  );
  assert.match(item([...three, linked("e:1")], { waitReplicas: 2 }), /^ok: .* any 2 servers/);
  assert.match(item([...three, silent("e:1")], { waitReplicas: 2 }), /^warning: .* the primary alone .*e:1/);
  assert.match(
    item([linked("b:1"), silent("c:1")], { waitReplicas: 2 }),
    /^failed: WAIT 2 confirms no write/,
  );
  assert.match(
    item([linked("b:1")], { waitReplicas: 2 }),
    /^failed: .*needs 3 servers, but the cluster has 2/,
  );
});
