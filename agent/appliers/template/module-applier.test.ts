import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import { generationOf } from "../../../common/model/generation.js";
import { temporaryFolder } from "../../../test/support/at-end.js";
import { createTemplateApplier } from "./applier.js";

const MODULE = `
export const apiVersion = 1;
export const proxyKind = {
  render({ web }, { options }) {
    if (web.active.length === 0) throw new Error("nobody is left");
    return { servers: web.active.join(" "), limits: options.limits };
  },
};`;

test("a module generates several files, and the previous files stay if it fails", async (t) => {
  const folder = await temporaryFolder(t, "duck-written-");
  const module = { path: join(folder, "kind.mjs"), options: { limits: "10" } };
  const files = { servers: join(folder, "servers"), limits: join(folder, "limits") };
  await writeFile(module.path, MODULE);
  const applier = createTemplateApplier({
    balancer: "app",
    mode: "file",
    stateDir: folder,
    clock: systemClock,
    target: {
      path: files.servers,
      files,
      module,
      program: "",
      check: "",
      health: "",
      extraFiles: [],
      reload: { kind: "none" },
      quietMs: 0,
      quietMaxMs: 0,
      reloadEveryMs: 0,
      statsSocket: null,
    },
  });
  const apply = (index: number, active: readonly string[]) => {
    const text = JSON.stringify({ web: { active } });
    const [generation, fencing] = [generationOf(text), { term: 1, index }];
    const bundle = {
      balancer: "app",
      kind: "template",
      generation,
      files: [{ role: "config", text }],
      fencing,
      isUrgent: true,
    } as const;
    return applier.apply(bundle, new AbortController().signal);
  };
  const onDisk = async () => [await readFile(files.servers, "utf8"), await readFile(files.limits, "utf8")];

  const first = await apply(1, ["a", "b"]);
  const written = await onDisk();
  const second = await apply(2, []);

  assert.deepEqual(
    [first.error, first.appliedGeneration, written],
    ["", first.wantedGeneration, ["a b", "10"]],
  );
  assert.match(second.error, /kind\.mjs" produced no files: nobody is left$/);
  assert.equal(second.appliedGeneration, first.wantedGeneration);
  assert.deepEqual(await onDisk(), written);
  assert.equal((await applier.observe()).appliedGeneration, first.wantedGeneration);
});
