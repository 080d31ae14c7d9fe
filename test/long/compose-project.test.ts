/** The parts of deploy/compose that need no engine. `npm run drills -- compose` runs the whole project. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { parse } from "yaml";

import { tryOr } from "../../common/errors.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { putFile } from "../support/image-archive.js";
import { until } from "../support/until.js";

const COMPOSE = fileURLToPath(new URL("../../deploy/compose", import.meta.url));

type Service = {
  user: string;
  read_only: boolean;
  cap_drop: string[];
  volumes: string[];
  ports?: string[];
  working_dir?: string;
};

const { services } = parse(readFileSync(join(COMPOSE, "compose.yaml"), "utf8"), { merge: true }) as {
  services: Record<string, Service>;
};

test("Compose services are unprivileged and on loopback, and no agent can read the CA key", () => {
  for (const [name, { user, read_only, cap_drop, volumes, ports = [] }] of Object.entries(services)) {
    assert.deepEqual([user, read_only, cap_drop], ["999:999", true, ["ALL"]], name);
    assert.equal(
      volumes.some((volume) => volume.startsWith("trust:")),
      /^(setup|coordinator)/.test(name),
      name,
    );
    for (const port of ports) assert.match(port, /^\$\{BIND_ADDRESS:-127\.0\.0\.1\}:/);
  }
});

test("no working_dir is a volume, which Docker would give to root", () => {
  for (const [name, { volumes, working_dir }] of Object.entries(services))
    for (const volume of volumes) assert.notEqual(volume.split(":")[1], working_dir, name);
});

test("a crashed agent restarts alone, and a stop runs the hook, then stops the server, then the agent", async (t) => {
  const { child, pidOf, result } = await supervise(t);
  await pidOf("server");
  process.kill(await pidOf("agent"), "SIGKILL");
  await pidOf("agent", 1);

  child.kill("SIGTERM");

  assert.deepEqual(await result(), { code: 0, events: ["hook", "server stopped", "agent stopped"] });
});

test("a crashed server ends the container with its exit code", async (t) => {
  const { pidOf, result } = await supervise(t);
  await pidOf("agent");

  process.kill(await pidOf("server"), "SIGKILL");

  assert.deepEqual(await result(), { code: 137, events: ["agent stopped"] });
});

/** Runs supervise.sh with a failing hook, and two programs that print when they start and stop. */
async function supervise(t: TestContext) {
  const folder = await temporaryFolder(t);
  putFile(
    folder,
    "duck-agent",
    `#!/bin/sh\ntrap 'echo $2 stopped; exit 0' TERM\necho pid $2 $$\nwhile :; do sleep 0.1; done\n`,
    0o755,
  );
  const script = `. ./scripts/supervise.sh
    run_server() { exec duck-agent -c server; }
    before_stop() { sleep 0.3; echo hook; false; }
    supervise agent`;
  const child = spawn("sh", ["-c", script], {
    cwd: COMPOSE,
    env: { PATH: `${folder}:${process.env["PATH"]}` },
    detached: true,
  });
  atEnd(t, () => void tryOr(() => process.kill(-Number(child.pid), "SIGKILL"), true));
  const closed = once(child, "close");
  let output = "";
  child.stdout.on("data", (chunk) => (output += String(chunk)));
  return {
    child,
    pidOf: (name: string, start = 0): Promise<number> =>
      until(
        () => [...output.matchAll(new RegExp(`pid ${name} (\\d+)`, "g"))][start]?.[1] ?? null,
        `${name} starts`,
      ).then(Number),
    result: async () => {
      await closed;
      return {
        code: child.exitCode,
        events: output
          .trim()
          .split("\n")
          .filter((line) => !line.startsWith("pid")),
      };
    },
  };
}
