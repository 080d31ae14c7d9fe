import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { Listeners } from "../../../common/async/listeners.js";
import { temporaryFolder } from "../../../test/support/coordinator-program.js";
import { recordingLogger } from "../../../test/support/recording-logger.js";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { AppliedEntry, Replica } from "../../replica/replica.js";
import { encodeCommand } from "../../state/codec.js";
import type { Command } from "../../state/commands.js";
import { FEATURE_LEVEL, SINCE } from "../../state/features.js";
import { StateMachine } from "../../state/machine.js";
import { contactFile, GapRecorder } from "./gap-recorder.js";
import type { LeaderContact } from "./gap-recorder.js";

test("an idle tier and a quick election commit nothing", async () => {
  const tier = await Tier.running("a", "b");
  const { index } = tier.machine.view;

  await tier.pass(100);
  await tier.elect(null).pass(2);
  await tier.elect("b").pass(100);

  assert.equal(tier.machine.view.index, index);
  assert.equal(tier.recorderOf("a").unconfirmedSinceMs(), null);
});

test("the time without a leader is unconfirmed while it lasts, and is then committed once", async () => {
  const tier = await Tier.running("a", "b");

  await tier.pass(100);
  await tier.elect(null).pass(60);
  assert.equal(tier.recorderOf("b").unconfirmedSinceMs(), tier.startMs + 100_000);
  await tier.elect("b").pass(100);

  assert.deepEqual(tier.gaps(), [[100, 160]]);
  assert.deepEqual(tier.commands, ["noteGap"]);
});

test("a gap is still committed if the first new leader fails before it can do so", async () => {
  const tier = await Tier.running("a", "b");
  await tier.pass(100);
  await tier.elect(null).pass(60);

  await tier.stop("a");
  await tier.elect("a").pass(2);
  await tier.elect("b").pass(10);

  assert.deepEqual(tier.gaps(), [[100, 162]]);
});

test("the time during which a standalone coordinator was stopped is a gap", async () => {
  const tier = await Tier.running("a");

  await tier.pass(102);
  await tier.stop("a");
  await tier.pass(2);
  await tier.elect("a").start("a").pass(10);

  assert.deepEqual(tier.gaps(), [[102, 104]]);
});

test("after a crash, the gap starts at the last saved contact", async () => {
  const tier = await Tier.running("a");

  await tier.pass(102);
  await tier.crash("a");
  await tier.pass(1_000);
  await tier.elect("a").start("a").pass(10);

  assert.deepEqual(tier.gaps(), [[101, 1_102]]);
});

test("a leader that was away while another coordinator ran does not erase that time", async () => {
  const tier = await Tier.running("b", "a");
  await tier.pass(100);
  await tier.stop("a");
  await tier.pass(900);
  await tier.stop("b");
  await tier.pass(50);

  await tier.elect("a").start("a").pass(10);
  assert.deepEqual(tier.gaps(), [[100, 1_050]]);
  await tier.start("b").pass(100);

  assert.deepEqual(tier.gaps(), [[1_000, 1_050]]);
  assert.deepEqual(tier.commands, ["noteGap", "shortenGap"]);
});

test("after a restore, the time since the snapshot's last change is a gap, whatever the coordinators remember", async () => {
  const tier = await Tier.running("a", "b");
  await tier.pass(100);
  tier.commit({ type: "closeRequest" });
  const snapshot = snapshotOf(tier.machine);
  await tier.pass(100);
  tier.commit({ type: "closeRequest" });
  await tier.pass(100);
  await Promise.all([tier.stop("a"), tier.stop("b")]);

  tier.machine = restoreMachine(snapshot);
  await tier.elect("a").start("a").start("b").pass(100);

  assert.deepEqual(tier.gaps(), [[100, 300]]);
});

test("a leader that could not commit for long records a gap, which its followers do not shorten", async () => {
  const tier = await Tier.running("a", "b");
  await tier.pass(100);

  tier.trouble = { kind: "cannot-commit", sinceMs: 0, message: "", hint: "" };
  await tier.pass(59.5);
  tier.trouble = null;
  await tier.pass(100);
  await tier.elect("b").pass(100);

  assert.deepEqual(tier.gaps(), [[100, 160]]);
});

test("nothing is recorded before the history starts", async () => {
  const tier = new Tier(SINCE.availability - 1);
  await tier.elect("a").start("a").pass(100);
  await tier.elect(null).pass(100);
  await tier.elect("a").pass(10);

  tier.commit({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "" });
  await tier.pass(100);

  assert.deepEqual(tier.commands, []);
});

test("the contact file returns the last contact, and null if it is missing or damaged", async (context) => {
  const folder = temporaryFolder(context);
  const file = contactFile(folder);
  assert.equal(await file.read(), null);

  await file.write({ atMs: 1_000_000, term: 10, entryAtMs: 5 });
  await file.write({ atMs: 2, term: 1, entryAtMs: 1 });
  await file.close();

  assert.deepEqual(await contactFile(folder).read(), { atMs: 2, term: 1, entryAtMs: 1 });
  for (const damaged of ["", "null", '{"atMs":"soon"}']) {
    await writeFile(join(folder, "last-contact.json"), damaged);
    assert.equal(await file.read(), null);
  }
});

test("the time that a snapshot covers is no gap, even if the coordinator had no contact then", async () => {
  const tier = await Tier.running("a");
  await tier.pass(10);
  await tier.elect(null).pass(90);

  tier.installSnapshot();
  await tier.pass(60);

  assert.equal(tier.recorderOf("a").unconfirmedSinceMs(), tier.startMs + 100_000);
  await tier.elect("a").pass(1);
  assert.deepEqual(tier.gaps(), [[100, 160]]);
});

test("a failure to save the last contact is logged once, and saving resumes", async () => {
  const tier = await Tier.running("a");
  tier.isDiskFull = true;
  await tier.pass(30);

  tier.isDiskFull = false;
  await tier.stop("a");
  await tier.elect(null).pass(60);
  await tier.start("a").elect("a").pass(1);

  assert.equal(tier.log.linesOf("tier.contact_not_saved").length, 1);
  assert.equal(tier.gaps()[0]?.[0], 30);
});

/** Coordinators that share one state machine. Durations are seconds. */
class Tier {
  readonly #clock = new VirtualClock({ turns: 0 });
  readonly startMs = this.#clock.wallMs();
  readonly log = recordingLogger();
  isDiskFull = false;
  machine = new StateMachine();
  trouble: { kind: string; sinceMs: number; message: string; hint: string } | null = null;
  /** The types of the commands that the recorders proposed. */
  readonly commands: string[] = [];
  readonly #recorders = new Map<string, GapRecorder>();
  readonly #files = new Map<string, LeaderContact>();
  readonly #onApplied = new Set<(applied: AppliedEntry) => void>();
  readonly #replaced = new Listeners();
  #leaderId: string | null = null;
  #term = 0;
  #sinceMs = 0;

  constructor(level: number) {
    this.commit({ type: "raiseFeatureLevel", level, version: "" });
  }

  /** The first coordinator is the leader. */
  static async running(leaderId: string, ...others: readonly string[]): Promise<Tier> {
    const tier = new Tier(SINCE.availability - 1).elect(leaderId);
    for (const id of [leaderId, ...others]) tier.start(id);
    await tier.pass(0);
    tier.commit({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "" });
    return tier;
  }

  start(id: string): this {
    const clock = this.#clock;
    const replica: Replica = {
      state: this.machine.view,
      propose: async (command) => {
        this.commands.push(command.type);
        return this.commit(command);
      },
      onApplied: (listener) => {
        this.#onApplied.add(listener);
        return () => void this.#onApplied.delete(listener);
      },
      onReplaced: this.#replaced.add,
      readBarrier: async () => undefined,
    };
    const trouble = () => this.trouble;
    const recorder = new GapRecorder({
      id,
      log: {
        leadership: () => ({ leaderId: this.#leaderId, term: this.#term, isLeader: this.#leaderId === id }),
        onLeadership: () => () => undefined,
      },
      replica,
      watch: { knownAtMs: () => clock.wallMs(), leadershipMs: () => clock.wallMs() - this.#sinceMs },
      commits: {
        get trouble() {
          return trouble();
        },
      },
      store: {
        write: async (contact) => {
          if (this.isDiskFull) throw new Error("disk full");
          this.#files.set(id, contact);
        },
        close: async () => undefined,
      },
      stored: this.#files.get(id) ?? null,
      clock,
      logger: this.log.logger,
    });
    this.#recorders.set(id, recorder);
    void recorder.record();
    return this;
  }

  recorderOf(id: string): GapRecorder {
    return this.#recorders.get(id) ?? assert.fail(`${id} is not running`);
  }

  async stop(id: string): Promise<void> {
    await this.recorderOf(id).close();
    this.#recorders.delete(id);
  }

  async crash(id: string): Promise<void> {
    const saved = this.#files.get(id) ?? assert.fail("Nothing was saved");
    await this.stop(id);
    this.#files.set(id, saved);
  }

  elect(id: string | null): this {
    this.#leaderId = id;
    this.#sinceMs = this.#clock.wallMs();
    if (id !== null) this.#term++;
    for (const recorder of this.#recorders.values()) void recorder.record();
    return this;
  }

  commit(command: Command): AppliedEntry {
    const payload = encodeCommand({ atMs: this.#clock.wallMs(), by: "test", command });
    const applied = this.machine.apply({ index: this.machine.view.index + 1, term: this.#term, payload });
    for (const listener of this.#onApplied) listener(applied);
    return applied;
  }

  /** Advances the state to an entry of the current time, which the recorders do not see applied. */
  installSnapshot(): void {
    const command = { type: "setJoinSecret", secret: "hush" } as const;
    const payload = encodeCommand({ atMs: this.#clock.wallMs(), by: "test", command });
    this.machine.apply({ index: this.machine.view.index + 1, term: this.#term, payload });
    this.#replaced.notify();
  }

  pass(seconds: number): Promise<void> {
    return this.#clock.advance(seconds * 1_000);
  }

  gaps(): readonly (readonly number[])[] {
    return this.machine.view.dataGaps.map(({ fromMs, untilMs }) =>
      [fromMs, untilMs].map((ms) => (ms - this.startMs) / 1_000),
    );
  }
}
