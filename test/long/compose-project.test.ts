/** The parts of deploy/compose that need no engine. `npm run drills -- compose` runs the whole project. */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { parse } from "yaml";

import { parseConfigText } from "../../common/config/load.js";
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
  environment?: Record<string, string>;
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

test("WAIT_REPLICAS and WAIT_AOF reach every coordinator, which rejects what three servers cannot meet", () => {
  const text = readFileSync(join(COMPOSE, "config/coordinator.yaml"), "utf8");

  for (const name of ["coordinator-1", "coordinator-2", "coordinator-3"]) {
    const policy = (variables: Variables) => {
      const { clusters } = parseConfigText(text, "/etc/c.yaml", environmentOf(name, variables)).replicated;
      const { waitReplicas, waitAof } = clusters["cache"]?.failoverPolicy ?? {};
      return [waitReplicas, waitAof];
    };
    assert.deepEqual(policy({}), [undefined, undefined]);
    assert.deepEqual(policy({ WAIT_REPLICAS: "1", WAIT_AOF: "true" }), [1, true]);
    assert.throws(() => policy({ WAIT_REPLICAS: "3" }), /wait_replicas.*has 3 servers/);
  }
});

test("WAIT_REPLICAS makes every server sync each write, unless redis.conf says otherwise", async (t) => {
  const folder = await temporaryFolder(t);
  putFile(folder, "scripts/supervise.sh", "supervise() { run_server; }");
  putFile(folder, "secrets/auth/password", "secret");
  putFile(folder, "tmp/docker-entrypoint.sh", '#!/bin/sh\ncat "$2"', 0o755);
  const script = readFileSync(join(COMPOSE, "scripts/redis.sh"), "utf8").replaceAll(
    /\/(?=(scripts|secrets|etc|tmp)\/)/g,
    "./",
  );
  const fsync = (name: string, variables: Variables, line = "") => {
    putFile(
      folder,
      "etc/clusterduck/redis.conf",
      readFileSync(join(COMPOSE, "config/redis.conf"), "utf8") + line,
    );
    const env = { ...environmentOf(name, variables), PATH: `${folder}/tmp:${process.env["PATH"]}` };
    const config = execFileSync("sh", ["-c", script], { cwd: folder, env, encoding: "utf8" });
    // Redis uses the last line.
    return config.match(/(?<=^appendfsync ).*/gm)?.at(-1);
  };

  for (const name of ["redis-1", "redis-2", "redis-3"]) {
    assert.equal(fsync(name, {}), undefined);
    assert.equal(fsync(name, { WAIT_REPLICAS: "1" }), "always");
    assert.equal(fsync(name, { WAIT_REPLICAS: "1" }, "appendfsync everysec"), "everysec");
    assert.match(environmentOf(name, {})["PATH"] ?? "", /^\/opt\/clusterduck:/);
  }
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

type Variables = Readonly<Record<string, string>>;

/** A container's environment, if Compose runs with these variables. */
function environmentOf(service: string, variables: Variables): Variables {
  const entries = Object.entries(services[service]?.environment ?? {}).map(([name, value]) => [
    name,
    value.replaceAll(/\$\{(\w+):-(.*?)\}/g, (_, key: string, fallback: string) => variables[key] ?? fallback),
  ]);
  return { HOSTNAME: service, ...Object.fromEntries(entries) };
}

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
