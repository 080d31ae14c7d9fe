import assert from "node:assert/strict";
import { test } from "node:test";
import type { Closers } from "../async/closers.js";
import { ModuleSet } from "./module-set.js";

function setOf(...names: string[]) {
  const events: string[] = [];
  const list = names.map((name) => ({
    name,
    load: async () => (_core: null, closers: Closers) => {
      events.push(`start ${name}`);
      closers.add(() => void events.push(`close ${name}`));
      return { name };
    },
  }));
  const set = new ModuleSet(
    list,
    () => null,
    () => undefined,
  );
  return { events, set, start: (name: string) => set.start(list[names.indexOf(name)]!) };
}

test("a module starts once, is listed in the daemon's order, and closes before those that started earlier", async () => {
  const { events, set, start } = setOf("a", "unused", "b");

  await Promise.all([start("b"), start("b")]);
  await start("a");
  await set.close();

  assert.deepEqual(set.running, [{ name: "a" }, { name: "b" }]);
  assert.deepEqual(events, ["start b", "start a", "close a", "close b"]);
});

test("a module that is still loading when the daemon stops is not constructed", async () => {
  const { events, set, start } = setOf("a");

  await Promise.all([assert.rejects(start("a"), { code: "STOPPING" }), set.close()]);

  assert.deepEqual(events, []);
});

test("a caller waits for a needed module while it loads, and not once it runs", async () => {
  const { set } = setOf("a", "unused");
  const startNeeded = () => set.startWhere(({ name }) => name === "a");

  void startNeeded();
  await startNeeded();

  assert.deepEqual(set.running, [{ name: "a" }]);
  assert.equal(startNeeded(), null);
});
