import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../common/config/load.js";
import { BY_ADOPTION, BY_INITIAL_PRIMARY } from "../../../common/model/redis/failover.js";
import type { ConfirmedWrites } from "../../../common/model/redis/failover.js";
import { MAX_PENDING_TRIGGER_RUNS } from "../bounds.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { failoverReport } from "./failover-records.js";
import { FEATURE_LEVEL, SINCE } from "../features.js";
import { StateMachine } from "../machine.js";

const AT_MS = Date.UTC(2026, 0, 1, 3, 12, 41);
const BACKUP = { addr: "a:1", coordinator: "c1", path: "/b/a.rdb", keys: 1, bytes: 2_500_000, atMs: AT_MS };
const NOTIFY = "{type: notify, via: url, url: 'http://127.0.0.1:1/'}";
const SHELL = "{type: shell, commands: 'true'}";

test("the event of each kind of change says what happened", () => {
  const { change } = cache();

  const messages = [
    change({ to: "b:1", pauseMs: 2_440, reason: "a:1 was unreachable for 1 s" }),
    change({ from: "b:1", to: "a:1", pauseMs: 22.6 }),
    change({ to: "a:1", pauseMs: 185_000 }),
    change({ to: "b:1", isDone: false, note: "b:1 refused the command." }),
    change({ to: "b:1", by: BY_ADOPTION }),
  ].map(({ event }) => event?.message);

  assert.deepEqual(messages, [
    "cache: failed over from a:1 to b:1 at 03:12:41 UTC; writes were unavailable for 2.4 s. Reason: a:1 was unreachable for 1 s.",
    "cache: switched over from b:1 to a:1 at 03:12:41 UTC; writes were unavailable for 23 ms.",
    "cache: resumed writes on a:1 at 03:12:41 UTC; writes were unavailable for 3 min 5 s.",
    "cache: failover from a:1 to b:1 was aborted at 03:12:41 UTC. Note: b:1 refused the command.",
    "cache: adopted the running primary b:1 in place of a:1 at 03:12:41 UTC.",
  ]);
});

test("only a completed failover notifies, through the notify actions of incident triggers that do not escalate", () => {
  const { change, runs } = cache();

  change({ from: "a:1", to: "b:1" });
  change({ to: "b:1" });
  change({ to: "a:1", isDone: false });
  change({ to: "a:1", by: BY_ADOPTION });
  assert.deepEqual(runs(), []);
  const { id } = change({ to: "b:1" });

  assert.deepEqual(
    runs().map(({ trigger, action, event }) => [trigger, action, event.failover?.id]),
    [
      ["people", 0, id],
      ["mixed", 1, id],
    ],
  );
});

test("the event and the notification say what was proven about confirmed writes, only with wait_replicas", () => {
  const { change, runs } = cache();
  const confirmedWrites = { waitReplicas: 1, proof: "none", detail: "An operator forced it." } as const;

  const without = change({ to: "b:1" });
  assert.doesNotMatch(JSON.stringify([without.event, runs()]), /confirmed/i);
  const { event } = change({ to: "a:1", confirmedWrites });

  assert.equal(
    event?.message,
    "cache: failed over from b:1 to a:1 at 03:12:41 UTC. Confirmed writes: not proven complete (wait_replicas: 1). An operator forced it.",
  );
  assert.deepEqual(runs().at(-1)?.event.failover?.confirmedWrites, confirmedWrites);
});

test("a primary that resumes notifies only if it may lack confirmed writes", () => {
  const { change, runs } = cache();
  const notifies = (proof: ConfirmedWrites["proof"]): boolean => {
    const before = runs().length;
    change({ to: "a:1", confirmedWrites: { waitReplicas: 1, proof, detail: "" } });
    return runs().length > before;
  };

  assert.deepEqual([notifies("complete"), notifies("surviving")], [false, true]);
});

test("lost writes and backups are reported once each, and routine notes are not", () => {
  const { machine, apply, change, runs } = cache();
  const { id } = change({ to: "b:1" });
  const note = (details: object) => apply({ type: "noteFailover", id, steps: [], ...details }).events;
  for (const run of runs()) apply({ type: "startRun", runId: run.id });
  const audited = machine.view.audit.length;

  assert.deepEqual(note({ replication: { history: [], keys: 1, replicas: {} } }), []);
  assert.deepEqual(note({ lostBytes: 0 }), []);
  assert.deepEqual([runs().length, machine.view.audit.length], [2, audited]);
  assert.equal(note({ lostBytes: 53 })[0]?.data["lostBytes"], 53);
  assert.deepEqual(note({ lostBytes: 53 }), []);
  const [event] = note({ backup: BACKUP });

  assert.equal(
    event?.message,
    "cache: failed over from a:1 to b:1 at 03:12:41 UTC. Data loss: 53 bytes of writes never reached the new primary. " +
      "Backup: the dataset of a:1 (1 key, 2.5 MB) was saved to /b/a.rdb on coordinator c1.",
  );
  const pending = runs().filter(({ trigger, outcome }) => trigger === "people" && outcome === "pending");
  assert.deepEqual(
    pending.map((run) => [run.event.failover?.lostBytes, run.event.failover?.backups]),
    [[53, [BACKUP]]],
  );
});

test("reports for an unreachable receiver are bounded, and neither replace an incident nor are replaced by one", () => {
  const { machine, apply, change, runs } = cache();
  const ids = Array.from(
    { length: 2 * MAX_PENDING_TRIGGER_RUNS },
    (_, at) => change({ to: at % 2 ? "a:1" : "b:1" }).id,
  );
  const transitions = [...machine.view.nodes.values()].map(({ cluster, addr, epoch }) => ({
    node: { cluster, addr },
    epoch,
    from: "unknown" as const,
    to: "down" as const,
    cause: "",
    isConclusive: true,
    ballots: [],
  }));
  const waiting = () => runs().filter(({ trigger }) => trigger === "people");

  apply({ type: "cut", transitions });
  apply({ type: "rotate", clusters: ["cache"] }, "leader", AT_MS + 60_000);
  assert.equal(waiting().at(-2)?.event.failover?.id, ids.at(-1));
  const { id } = change({ to: "b:1" });

  assert.equal(waiting().length, MAX_PENDING_TRIGGER_RUNS + 1);
  assert.equal(waiting().at(-2)?.event.failover?.id, id);
  assert.equal(waiting().at(-1)?.event.incident?.phase, "opened");
});

test("at an older feature level, events keep their old fields and the previous primary is derived from the history", () => {
  const { machine, change, runs } = cache(SINCE.failoverReports - 1);
  change({ to: "b:1", isDone: false });

  const { event } = change({ to: "b:1" });

  assert.deepEqual([event?.message, event?.data["from"]], ['b:1 is now the primary of "cache"', null]);
  assert.deepEqual(runs(), []);
  assert.deepEqual(
    [...machine.view.failovers.values()]
      .map((record) => failoverReport(machine.view, record))
      .map(({ kind, from }) => [kind, from]),
    [
      ["initial", null],
      ["failover", "a:1"],
      ["failover", "a:1"],
    ],
  );
});

type PrimaryChange = {
  readonly from?: string;
  readonly to: string;
  readonly by?: string;
  readonly reason?: string;
  readonly isDone?: boolean;
  readonly note?: string;
  readonly pauseMs?: number;
  readonly confirmedWrites?: ConfirmedWrites;
};

/** A cluster of a:1 and b:1 whose initial primary is a:1. */
function cache(level = FEATURE_LEVEL) {
  const machine = new StateMachine();
  const apply = (command: Command, by = "leader", atMs = AT_MS) => {
    const payload = encodeCommand({ atMs, by, command });
    const applied = machine.apply({ index: machine.view.index + 1, term: 1, payload });
    assert.ok(applied.result.isAccepted, JSON.stringify(applied.result));
    return applied;
  };
  const change = ({
    from,
    to,
    by,
    reason = "",
    isDone = true,
    note = "",
    pauseMs,
    ...proof
  }: PrimaryChange) => {
    apply({ type: "beginFailover", cluster: "cache", from: from ?? null, to, reason }, by);
    const id = String(machine.view.index);
    const { events } = apply(
      { type: "endFailover", id, isDone, note, pauseMs: pauseMs ?? null, ...proof },
      by,
    );
    return { id, event: events.find(({ type }) => type === "failover") };
  };
  const yaml = `
clusters:
  cache:
    type: redis
    failover: auto
    nodes: ["a:1", "b:1"]
    health_checks: [{type: info}]
    triggers:
      - {name: people, do: ${NOTIFY}}
      - {name: mixed, on: incident, do: [${SHELL}, ${NOTIFY}]}
      - {name: pager, escalate_after: 15m, do: ${NOTIFY}}
`;
  const config = parseConfigText(yaml, "test.yaml", {}).replicated;
  apply({ type: "raiseFeatureLevel", level, version: "" });
  apply({ type: "applyConfig", config, yaml, source: "api", fileHash: "", ifRevision: null });
  change({ to: "a:1", by: BY_INITIAL_PRIMARY });
  return { machine, apply, change, runs: () => [...machine.view.runs.values()] };
}
