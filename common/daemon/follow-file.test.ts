import assert from "node:assert/strict";
import { appendFileSync, mkdtempSync, renameSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../async/clock.js";
import { followFile } from "./follow-file.js";

function temporaryPath(context: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), "duck-follow-"));
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  return join(directory, "x.log");
}

async function lastLines(path: string, lines: number): Promise<string> {
  const signal = new AbortController().signal;
  const chunks: Buffer[] = [];
  for await (const chunk of followFile({ path, lines, isFollowing: false, signal, clock: systemClock }))
    chunks.push(chunk);
  return Buffer.concat(chunks).toString();
}

/** Follows the file in the background. `until` waits for a text to appear. */
function follow(context: TestContext, path: string, lines = 10) {
  const controller = new AbortController();
  let text = "";
  let check = () => {};
  const { signal } = controller;
  const ended = (async () => {
    for await (const chunk of followFile({ path, lines, isFollowing: true, signal, clock: systemClock })) {
      text += chunk.toString();
      check();
    }
  })();
  context.after(async () => {
    controller.abort();
    await ended;
  });
  const until = (wanted: string) =>
    new Promise<void>((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`Waited for ${wanted}, got ${text}`)), 5_000);
      check = () => {
        if (!text.includes(wanted)) return;
        clearTimeout(timer);
        resolve();
      };
      check();
    });
  return { until, text: () => text };
}

test("the last lines are returned for any file size, with or without a trailing newline", async (context) => {
  const path = temporaryPath(context);

  writeFileSync(path, "a\nb\nc\n");
  assert.equal(await lastLines(path, 2), "b\nc\n");
  assert.equal(await lastLines(path, 10), "a\nb\nc\n");
  assert.equal(await lastLines(path, 0), "");
  writeFileSync(path, "a\nb");
  assert.equal(await lastLines(path, 1), "b");
  writeFileSync(path, "");
  assert.equal(await lastLines(path, 3), "");
  const line = `${"x".repeat(999)}\n`;
  writeFileSync(path, line.repeat(300));
  assert.equal((await lastLines(path, 150)).length, 150_000);
});

test("a missing file is an error, unless it is being followed", async (context) => {
  const path = temporaryPath(context);
  await assert.rejects(lastLines(path, 1), { code: "NOT_FOUND" });

  const { until } = follow(context, path);
  writeFileSync(path, "born\n");

  await until("born\n");
});

test("appended lines are yielded exactly once, across truncation and rotation", async (context) => {
  const path = temporaryPath(context);
  writeFileSync(path, "one\n");
  const { until, text } = follow(context, path);
  await until("one\n");

  appendFileSync(path, "two\n");
  await until("two\n");
  truncateSync(path, 0);
  // Truncation is detected by size, so the file must still be smaller at the next poll.
  appendFileSync(path, "three\n");
  await until("three\n");
  appendFileSync(path, "four\n");
  renameSync(path, `${path}.1`);
  writeFileSync(path, "five\n");
  await until("five\n");

  assert.equal(text(), "one\ntwo\nthree\nfour\nfive\n");
});
