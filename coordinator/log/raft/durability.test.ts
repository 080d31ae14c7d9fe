import assert from "node:assert/strict";
import { test } from "node:test";
import { fc } from "../../../test/support/properties.js";
import { Durability } from "./durability.js";
import { ZERO_POSITION, NO_HARD_STATE } from "./entry.js";
import type { RaftEntry } from "./entry.js";
import { InvariantViolation } from "./invariant.js";
import { InMemoryLog } from "./in-memory-log.js";
import type { RaftWrite } from "./ready.js";

const NO_MESSAGES = () => [];

test("no write is issued if nothing changed, or only the commit index did", () => {
  const { durability, log } = fresh();

  assert.equal(durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES), null);
  log.append(1, "command", [new Uint8Array(1)]);
  const state = { term: 1, vote: null, commit: 0 };
  durability.finishWrite(durability.beginWrite(log, state, NO_MESSAGES)?.id ?? 0);
  log.commitTo(1);

  assert.equal(durability.beginWrite(log, { ...state, commit: 1 }, NO_MESSAGES), null);
});

test("a second write waits for the first and batches everything appended meanwhile", () => {
  const { durability, log } = fresh();
  log.append(1, "command", [new Uint8Array(1)]);
  const first = durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES);
  log.append(1, "command", [new Uint8Array(1), new Uint8Array(1)]);
  log.append(1, "command", [new Uint8Array(1)]);

  assert.equal(durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES), null);
  durability.finishWrite(first?.id ?? 0);
  assert.equal(durability.persisted, 1);
  const second = durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES);

  assert.deepEqual(
    second?.entries.map((entry) => entry.index),
    [2, 3, 4],
  );
});

test("finishing a write that is not in flight throws", () => {
  const { durability, log } = fresh();
  log.append(1, "command", [new Uint8Array(1)]);
  const write = durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES);

  assert.throws(() => durability.finishWrite((write?.id ?? 0) + 1), InvariantViolation);
  durability.finishWrite(write?.id ?? 0);
  assert.throws(() => durability.finishWrite(write?.id ?? 0), InvariantViolation);
});

test("a write does not mark entries durable that overwrote its own (ABA)", () => {
  const { durability, log } = fresh();
  log.append(1, "command", [new Uint8Array(1), new Uint8Array(1), new Uint8Array(1)]);
  const first = durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES);
  log.accept({ index: 1, term: 1 }, [entry(2, 2), entry(3, 2)]);

  durability.finishWrite(first?.id ?? 0);

  assert.equal(durability.persisted, 1);
  const second = durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES);
  assert.equal(second?.truncateAfter, 1);
  durability.finishWrite(second.id);
  assert.equal(durability.persisted, 3);
});

test("entries overwritten before they were written need no truncation", () => {
  const { durability, log } = fresh();
  log.append(1, "command", [new Uint8Array(1), new Uint8Array(1)]);
  log.accept({ index: 1, term: 1 }, [entry(2, 2)]);

  const write = durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES);

  assert.equal(write?.truncateAfter, undefined);
  assert.deepEqual(
    write?.entries.map(({ term }) => term),
    [1, 2],
  );
});

test("a snapshot invalidates all earlier entries, including those of the in-flight write", () => {
  const { durability, log } = fresh();
  log.append(1, "command", [new Uint8Array(1), new Uint8Array(1)]);
  const first = durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES);
  const snapshot = { last: { index: 9, term: 4 }, membership: [] };
  log.restore(snapshot);
  log.accept(snapshot.last, [entry(10, 4)]);

  durability.finishWrite(first?.id ?? 0);
  assert.equal(durability.persisted, 0);
  const second = durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES);
  assert.deepEqual([second?.snapshot, second?.truncateAfter], [snapshot, undefined]);
  durability.finishWrite(second?.id ?? 0);

  assert.equal(durability.persisted, 10);
});

test("writeTicks is the age of the in-flight write", () => {
  const { durability, log } = fresh();
  durability.tick();
  assert.equal(durability.writeTicks, 0);
  log.append(1, "command", [new Uint8Array(1)]);
  const write = durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES);

  durability.tick();
  durability.tick();

  assert.equal(durability.writeTicks, 2);
  durability.finishWrite(write?.id ?? 0);
  assert.equal(durability.writeTicks, 0);
});

test("a disk that executes the writes always holds every entry reported as durable", () => {
  const action = fc.oneof(
    fc.record({ kind: fc.constant("append" as const), count: fc.integer({ min: 1, max: 3 }) }),
    fc.record({
      kind: fc.constant("replace" as const),
      back: fc.nat(4),
      count: fc.integer({ min: 1, max: 3 }),
    }),
    fc.record({ kind: fc.constant("commit" as const), ahead: fc.nat(3) }),
    fc.record({ kind: fc.constant("snapshot" as const), ahead: fc.nat(3) }),
    fc.constant({ kind: "begin" as const }),
    fc.constant({ kind: "finish" as const }),
  );
  fc.assert(
    fc.property(fc.array(action, { maxLength: 60 }), (actions) => {
      const { durability, log } = fresh();
      const disk = new DiskModel();
      let running: RaftWrite | null = null;
      let term = 1;
      for (const act of actions) {
        switch (act.kind) {
          case "append":
            log.append(
              term,
              "command",
              Array.from({ length: act.count }, () => new Uint8Array(1)),
            );
            break;
          case "replace": {
            const index = Math.max(log.commit, log.last.index - act.back);
            term++;
            const entries = Array.from({ length: act.count }, (_, at) => entry(index + 1 + at, term));
            log.accept({ index, term: log.termAt(index) ?? 0 }, entries);
            break;
          }
          case "commit":
            log.commitTo(Math.min(log.last.index, log.commit + act.ahead));
            break;
          case "snapshot":
            term++;
            log.restore({ last: { index: log.last.index + 1 + act.ahead, term }, membership: [] });
            break;
          case "begin":
            running ??= durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES);
            break;
          case "finish":
            if (running === null) break;
            disk.take(running);
            durability.finishWrite(running.id);
            running = null;
        }

        for (let index = log.base.index + 1; index <= durability.persisted; index++) {
          assert.equal(disk.termAt(index), log.termAt(index));
        }
      }
      // After the remaining writes, disk and memory match.
      for (const write of [running, null]) {
        const last = write ?? durability.beginWrite(log, NO_HARD_STATE, NO_MESSAGES);
        if (last === null) continue;
        disk.take(last);
        durability.finishWrite(last.id);
      }
      assert.deepEqual([disk.last, durability.persisted], [log.last.index, log.last.index]);
    }),
  );
});

/** A model of how storage applies a write. It asserts that the log has no gaps. */
class DiskModel {
  #base = 0;
  #terms: number[] = [];

  get last(): number {
    return this.#base + this.#terms.length;
  }

  termAt(index: number): number | undefined {
    return this.#terms[index - this.#base - 1];
  }

  take(write: RaftWrite): void {
    if (write.snapshot !== undefined) {
      this.#base = write.snapshot.last.index;
      this.#terms = [];
    }
    if (write.truncateAfter !== undefined) {
      assert(write.truncateAfter >= this.#base && write.truncateAfter <= this.last);
      this.#terms.length = write.truncateAfter - this.#base;
    }
    for (const each of write.entries) {
      assert.equal(each.index, this.last + 1);
      this.#terms.push(each.term);
    }
  }
}

function fresh(): { readonly durability: Durability; readonly log: InMemoryLog } {
  const durability = new Durability(0, NO_HARD_STATE);
  return { durability, log: new InMemoryLog({ last: ZERO_POSITION, membership: [] }, [], 0, durability) };
}

function entry(index: number, term: number): RaftEntry {
  return { index, term, kind: "command", payload: new Uint8Array(1) };
}
