/** Triggers of every kind process many events while coordinators are killed at random. */
import assert from "node:assert/strict";
import { closeSync, mkdirSync, openSync, readSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";

import { createTierClient } from "../../cli/client/tier-client.js";
import type { TierClient } from "../../cli/client/tier-client.js";
import { ClusterduckError } from "../../common/errors.js";
import { seededRandom } from "../support/seeded-random.js";
import { atEnd } from "../support/at-end.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { effort } from "../support/effort.js";
import { runProgram } from "../support/program.js";
import { respondWith, startReceiver } from "../support/receiver.js";
import type { ReceivedRequest } from "../support/receiver.js";
import { until } from "../support/until.js";

/** `ROUNDS=100` gives 10,000 events and 100 killed coordinators. */
const KILLS = effort("ROUNDS", { usual: 2, all: 4 });
const EVENTS_PER_KILL = 100;
/** Stays below ten queued runs per trigger, at which later events would be merged. */
const WAITING_MAX = 8;
const WAIT_MS = 300_000;

const NOTE = `'echo "$CLUSTER $EVENT_INDEX" >> begun'`;
const SHELL = `type: shell, cwd: FOLDER, timeout: 1m`;
/** Triggers that run once per event. Each gets its own cluster, so its runs are sequential. */
const ONCE: Readonly<Record<string, string>> = {
  ...Object.fromEntries(
    ["s1", "s2", "s3", "s4"].map((name) => [name, `on: nodes, do: {${SHELL}, commands: [${NOTE}]}`]),
  ),
  both: `on: [active, nodes], do: {${SHELL}, commands: [${NOTE}]}`,
  module: `on: nodes, do: {type: module, path: FOLDER/note.mjs, cwd: FOLDER, timeout: 1m}`,
  webhook: `on: nodes, do: {type: webhook, url: "URL"}`,
  notify: `on: nodes, do: {type: notify, via: url, url: "URL"}`,
};
/** Triggers that run on every host. Each host must get the latest event, and none twice. */
const ON_HOSTS: Readonly<Record<string, string>> = {
  coordinators: `on: nodes, run_on: coordinators, do: {${SHELL}, inherit_env: true, commands: ['echo "$CLUSTER-$ID $EVENT_INDEX" >> begun']}`,
  agents: `on: nodes, run_on: agents, do: {type: command, name: note}`,
};
const MODULE = `import { appendFileSync } from "node:fs";
export const apiVersion = 1;
export const action = { run: ({ cluster, index }) => appendFileSync("begun", \`\${cluster} \${index}\\n\`) };
`;

test("each event's action starts exactly once and in order while coordinators are killed", async (t) => {
  const { url, received } = await startReceiver(t, [respondWith(204)]);
  const lanes = { ...ONCE, ...ON_HOSTS };
  const tier = await startCoordinatorTier(t, {
    yaml: `clusters:\n${Object.entries(lanes)
      .map(
        ([lane, trigger]) =>
          `  ${lane}: {type: tcp, pass_without_checks: true, triggers: [{name: t, ${trigger}}]}\n`,
      )
      .join("")}`.replaceAll("URL", url),
    env: (id) => ({ ...process.env, ID: id }),
    isStarted: false,
  });
  writeFileSync(join(tier.folder, "note.mjs"), MODULE);
  await Promise.all(tier.members.map((member) => member.start()));
  await tier.settled();
  await startAgent(t, tier);
  const client = createTierClient(
    { servers: tier.members.map(({ grpc }) => grpc), tls: null },
    { isStale: false },
  );
  atEnd(t, () => client.close());
  const random = seededRandom(Number(process.env["SEED"] ?? 1));
  const begun = new StartedActions(join(tier.folder, "begun"), received);
  const wanted = new Map(Object.keys(lanes).map((lane) => [lane, [] as string[]]));
  const total = (): number => [...wanted.values()].reduce((sum, { length }) => sum + length, 0);

  const changing = Promise.all(
    [...wanted].map(async ([lane, indexes]) => {
      while (indexes.length < (KILLS * EVENTS_PER_KILL) / wanted.size) {
        const waiting = (): number => (lane in ONCE ? indexes.length - begun.by(lane).length : 0);
        await until(() => waiting() < WAITING_MAX, `${lane}: actions begin`, WAIT_MS);
        indexes.push(await change(client, lane, indexes.length % 2 === 0));
      }
    }),
  );
  const killing = async (): Promise<void> => {
    for (let kill = 0; kill < KILLS; kill++) {
      await until(() => total() >= (kill + 0.5) * EVENTS_PER_KILL, "changes go on", WAIT_MS);
      await delay(random() * 300);
      const victim = tier.members[Math.floor(random() * tier.members.length)] ?? assert.fail();
      await victim.program().kill();
      const { events } = victim.launch();
      await until(
        () => events.some(({ event }) => event === "coordinator.started"),
        `${victim.id} is back`,
        WAIT_MS,
      );
    }
  };
  await Promise.all([changing, killing()]);

  for (const lane of Object.keys(ONCE)) {
    const indexes = wanted.get(lane) ?? [];
    await until(() => begun.by(lane).length >= indexes.length, `${lane}: the last action begins`, WAIT_MS);
    const runs = await until(async () => {
      // The run history is bounded, so only the latest runs are listed.
      const { runs: newest } = await client.control.listRuns({ cluster: lane, limit: EVENTS_PER_KILL });
      return newest.every(({ outcome }) => outcome === "succeeded") && newest.toReversed();
    }, `${lane}: every run is recorded`);
    assert.deepEqual(begun.by(lane), indexes, lane);
    assert.deepEqual(
      runs.map(({ eventIndex }) => String(eventIndex)),
      indexes.slice(-runs.length),
      lane,
    );
  }
  for (const place of ["agents", ...tier.members.map(({ id }) => `coordinators-${id}`)]) {
    const newest = wanted.get(place.replace(/-.*/, ""))?.at(-1);
    await until(() => begun.by(place).at(-1) === newest, `${place}: the newest is told`, WAIT_MS);
    const started = begun.by(place).map(Number);
    assert.deepEqual(
      started,
      [...new Set(started)].toSorted((one, other) => one - other),
      place,
    );
  }
  t.diagnostic(`${total()} events over ${KILLS} killed coordinators`);
});

/** Tracks the indexes of the events whose actions have started, in starting order. */
class StartedActions {
  readonly #path: string;
  readonly #received: readonly ReceivedRequest[];
  readonly #indexes = new Map<string, string[]>();
  /** How much of the file and of the received requests has been processed. */
  #bytes = 0;
  #posted = 0;

  constructor(path: string, received: readonly ReceivedRequest[]) {
    this.#path = path;
    this.#received = received;
    closeSync(openSync(path, "a"));
  }

  /** @param place A cluster, or one of its hosts. */
  by(place: string): readonly string[] {
    for (const { body } of this.#received.slice(this.#posted)) {
      const { cluster, index } = JSON.parse(body) as { readonly cluster: string; readonly index: number };
      this.#add(cluster, String(index));
      this.#posted++;
    }
    const file = openSync(this.#path, "r");
    const buffer = Buffer.alloc(65_536);
    const text = buffer.toString("utf8", 0, readSync(file, buffer, 0, buffer.length, this.#bytes));
    closeSync(file);
    const whole = text.slice(0, text.lastIndexOf("\n") + 1);
    this.#bytes += whole.length;
    for (const line of whole.split("\n").slice(0, -1)) this.#add(...(line.split(" ") as [string, string]));
    return this.#indexes.get(place) ?? [];
  }

  #add(place: string, index: string): void {
    const known = this.#indexes.get(place);
    if (known === undefined) this.#indexes.set(place, [index]);
    else known.push(index);
  }
}

async function startAgent(t: TestContext, { folder, members }: CoordinatorTier): Promise<void> {
  mkdirSync(join(folder, "a1"));
  const file = join(folder, "a1", "agent.yaml");
  const coordinators = JSON.stringify(members.map(({ grpc }) => grpc));
  const command = `{command: [sh, -c, ${NOTE}], cwd: "${folder}"}`;
  writeFileSync(
    file,
    `agent: {id: a1, state_dir: state, coordinators: ${coordinators}, commands: {note: ${command}}}`,
  );
  const program = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => program.kill());
  await program.event(({ event }) => event === "stream.connected");
}

/**
 * Adds or removes the node and returns the log index. It retries, because on a busy machine two coordinators may be
 * down together.
 */
function change({ control }: TierClient, cluster: string, isAdded: boolean): Promise<string> {
  const node = { cluster, addr: "10.0.0.1:80" };
  const call = { timeoutMs: WAIT_MS };
  const attempt = async (): Promise<string | null> => {
    try {
      const { index } = isAdded
        ? await control.addNode({ node }, call)
        : await control.removeNode({ node }, call);
      return String(index);
    } catch (thrown) {
      // These errors guarantee that the change was not applied.
      const isNotApplied = thrown instanceof ClusterduckError && NOT_APPLIED_CODES.includes(thrown.code);
      if (!isNotApplied) throw thrown;
      return null;
    }
  };
  return until(attempt, `${cluster}: a change is taken`, WAIT_MS);
}

const NOT_APPLIED_CODES: readonly string[] = ["UNREACHABLE", "NOT_LEADER"];
