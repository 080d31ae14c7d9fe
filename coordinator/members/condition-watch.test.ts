import assert from "node:assert/strict";
import { test } from "node:test";

import type { Certificate } from "../../common/tls/certificate.js";
import { conditionKey } from "../state/tier/conditions.js";
import type { ConditionRecord, MemberRecord } from "../state/model.js";
import { conditionNews } from "./condition-watch.js";
import type { KnownAgent, Sight } from "./condition-watch.js";
import type { MemberHealth } from "./tier-health.js";

const DAY_MS = 86_400_000;
const NOW_MS = 1_000 * DAY_MS;
const SIGHT: Sight = {
  id: "c1",
  isLeader: true,
  members: [],
  own: null,
  authorities: [],
  agents: [],
  wallMs: NOW_MS,
};

function health(id: string, state: MemberHealth["state"], silentMs: number): MemberHealth {
  const rest = { role: "voter", address: "", isSelf: false, unheardMs: null, matchIndex: null } as const;
  return { id, state, silentMs, ...rest };
}

function certificate(commonName: string, endsInDays: number): Certificate {
  const [notBeforeMs, notAfterMs] = [NOW_MS - 300 * DAY_MS, NOW_MS + endsInDays * DAY_MS];
  return { identity: null, commonName, notBeforeMs, notAfterMs } as unknown as Certificate;
}

/** What is told until there is no more news, and how the log knows it then. */
function tell(sight: Partial<Sight>, known: readonly ConditionRecord[] = []) {
  const conditions = new Map(known.map((each) => [conditionKey(each), each]));
  const members = new Map(
    ["c1", "c2"].map((id) => [id, { id, removedAtMs: null } as unknown as MemberRecord]),
  );
  const told: string[] = [];
  for (let round = 0; round < 10; round++) {
    const news = conditionNews({ conditions, members }, { ...SIGHT, ...sight });
    if (news?.type !== "noteCondition") return { told, known: [...conditions.values()] };
    const key = conditionKey(news.condition);
    told.push(`${news.isOver ? "over" : "begun"}: ${key}`);
    if (news.isOver) conditions.delete(key);
    else conditions.set(key, news.condition);
  }
  return assert.fail(`there is always more to tell: ${told.join(", ")}`);
}

test("the leader tells of a member that is gone for ten seconds, and when it answers again", () => {
  assert.deepEqual(tell({ members: [health("c2", "missing", 9_000)] }).told, []);
  assert.deepEqual(tell({ isLeader: false, members: [health("c2", "missing", 60_000)] }).told, []);

  const gone = tell({ members: [health("c2", "missing", 10_000)] });
  assert.deepEqual(gone.told, ["begun: coordinator c2"]);
  assert.deepEqual(tell({ members: [health("c2", "missing", 1_000)] }, gone.known).told, []);
  assert.deepEqual(tell({ members: [health("c2", "unknown", 0)] }, gone.known).told, []);
  assert.deepEqual(tell({ members: [health("c2", "answers", 0)] }, gone.known).told, [
    "over: coordinator c2",
  ]);
});

test("nobody tells of one that is no member any more", () => {
  assert.deepEqual(tell({ members: [health("c9", "missing", 60_000)] }).told, []);
});

test("the leader tells of an agent's certificate, and that it is renewed only when the agent shows another one", () => {
  const agent = (endsInDays: number, isConnected = true) =>
    ({ id: "a1", isConnected, certificate: certificate("a1", endsInDays) }) satisfies KnownAgent;

  const ending = tell({ agents: [agent(5)] });

  assert.deepEqual(ending.told, ['begun: certificate agent "a1"']);
  assert.deepEqual(tell({ isLeader: false, agents: [agent(5)] }).told, []);
  for (const away of [[], [agent(5, false)]]) assert.deepEqual(tell({ agents: away }, ending.known).told, []);
  assert.deepEqual(tell({ agents: [agent(365)] }, ending.known).told, ['over: certificate agent "a1"']);
});

test("each tells of its own certificate, and the leader of the authority's", () => {
  const [own, authority] = [certificate("c1", 5), certificate("CA", 5)];

  const follower = tell({ isLeader: false, own, authorities: [authority] });
  const leader = tell({ own, authorities: [authority] });

  assert.deepEqual(follower.told, ['begun: certificate "c1"']);
  assert.deepEqual(leader.told, ['begun: certificate "c1"', 'begun: certificate "CA"']);
  const renewed = { own: certificate("c1", 365), authorities: [authority, certificate("CA", 3_650)] };
  assert.deepEqual(tell({ ...renewed, isLeader: false }, leader.known).told, ['over: certificate "c1"']);
  assert.deepEqual(tell(renewed, leader.known).told, ['over: certificate "c1"', 'over: certificate "CA"']);
  assert.deepEqual(tell({ id: "c2", isLeader: false }, leader.known).told, []);
});
