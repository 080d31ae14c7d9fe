/** Stops and kills containers and processes while clients write. */
import assert from "node:assert/strict";
import { appendFileSync, cpSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { eventually } from "../kubernetes/api.js";
import { SWITCHOVER, UNDISTURBED } from "../kubernetes/drill.js";
import type { Goal } from "../kubernetes/drill.js";
import type { Traffic } from "../kubernetes/traffic.js";
import { CHECKOUT, labFolder } from "../lab.js";
import { callOnce } from "../plain-client.js";
import { passesHealthCheck, withHealthChecks } from "./engine.js";
import { HEAL_TIMEOUT_MS, compose, composeWith } from "./project.js";
import type { Project } from "./project.js";

type Scene = { readonly project: Project; readonly primary: string; readonly traffic: Traffic };

export type ComposeDrill = {
  readonly name: string;
  readonly title: string;
  readonly goal: Goal;
  run(scene: Scene): Promise<unknown>;
};

const DOWN_AFTER_MS = 5_000;
const VANISHED: Goal = { pauseMs: DOWN_AFTER_MS + 5_000 };
const COORDINATORS = ["coordinator-1", "coordinator-2", "coordinator-3"];
const SERVERS = ["redis-1", "redis-2", "redis-3"];

export const COMPOSE_DRILLS: readonly ComposeDrill[] = [
  {
    name: "stop",
    title: "Primary's container stopped",
    goal: SWITCHOVER,
    run: (scene) => interrupt("stop", scene),
  },
  {
    name: "kill",
    title: "Primary's container killed",
    goal: VANISHED,
    run: (scene) => interrupt("kill", scene),
  },
  {
    name: "restart",
    title: "Primary's container restarted",
    goal: SWITCHOVER,
    // Podman ignores stop_grace_period in a restart.
    run: ({ primary }) => compose("restart", "--timeout", "60", "--no-deps", primary),
  },
  {
    name: "redis-crash",
    title: "Redis process killed",
    goal: { pauseMs: 3_000 },
    run: ({ project, primary }) => project.killProcess(primary, "redis-server"),
  },
  {
    name: "agent-crash",
    title: "Agent process killed",
    goal: UNDISTURBED,
    async run({ project, primary }) {
      await project.killProcess(primary, "duck-agent");
      await delay(2 * DOWN_AFTER_MS);
      assert.equal(await project.primary(), primary);
    },
  },
  {
    name: "both-crash",
    title: "Agent killed, then Redis",
    goal: VANISHED,
    async run({ project, primary }) {
      await project.killProcess(primary, "duck-agent");
      await project.killProcess(primary, "redis-server");
    },
  },
  {
    name: "agent-crash-stop",
    title: "Agent killed, then its container stopped",
    goal: SWITCHOVER,
    async run(scene) {
      await scene.project.killProcess(scene.primary, "duck-agent");
      await interrupt("stop", scene);
    },
  },
  {
    name: "replace",
    title: "Coordinators and servers replaced in turn",
    goal: SWITCHOVER,
    run: () => replaceInTurn([...COORDINATORS, ...SERVERS]),
  },
  {
    name: "wait-replicas",
    title: "`WAIT_REPLICAS=1` set, Redis killed, then unset",
    goal: { pauseMs: 3_000 },
    async run({ project }) {
      const duckctl = (...args: string[]): Promise<string> =>
        compose("exec", "coordinator-1", "duckctl", ...args);
      await replaceInTurn([...SERVERS, ...COORDINATORS], ["WAIT_REPLICAS=1"]);
      await project.untilHealthy();
      assert.deepEqual(await callOnce(project.target(), "CONFIG", "GET", "appendfsync"), [
        "appendfsync",
        "always",
      ]);
      await project.killProcess(await project.primary(), "redis-server");
      await eventually(async () =>
        assert.match(await duckctl("failovers", "show"), /failed over[^]*Confirmed writes: proven complete/),
      );
      await project.untilHealthy();
      await replaceInTurn([...COORDINATORS, ...SERVERS]);
    },
  },
  {
    name: "bad-settings",
    title: "Typo, then `aclfile` in `redis.conf`; Redis killed",
    goal: { pauseMs: 3_000 },
    run: survivesBadSettings,
  },
  {
    name: "kill-coordinators",
    title: "All coordinators killed",
    goal: UNDISTURBED,
    async run() {
      await compose("kill", ...COORDINATORS);
      await delay(2 * DOWN_AFTER_MS);
      await compose("up", "-d");
    },
  },
  { name: "restart-all", title: "`restart`", goal: { lost: 0 }, run: () => compose("restart") },
  {
    name: "down-up",
    title: "`down`, then `up`",
    goal: { lost: 0 },
    run: () => compose("down").then(() => compose("up", "-d")),
  },
  {
    name: "kill-all",
    title: "`kill`, then `up`",
    goal: {},
    run: () => compose("kill").then(() => compose("up", "-d")),
  },
];

async function survivesBadSettings({ project, traffic }: Scene): Promise<void> {
  const [original, copy] = [join(CHECKOUT, "deploy/compose"), mkdtempSync(join(labFolder(), "tmp/project-"))];
  const variables = [`COMPOSE_FILE=${copy}/compose.yaml`];
  const untilInSync = (): Promise<void> =>
    eventually(async () => {
      assert.match(String(await callOnce(project.target(), "INFO", "replication")), /online[^]*online/);
      assert.match(await compose("exec", "coordinator-1", "duckctl", "status", "--check"), /^No problems$/m);
    }, HEAL_TIMEOUT_MS);
  cpSync(original, copy, { recursive: true });
  writeFileSync(join(copy, "config/users.acl"), "user app on >app-password ~* +@all\n");
  await replaceInTurn(SERVERS, variables);

  for (const line of ["maxmemory-polcy allkeys-lru", "aclfile /etc/clusterduck/users.acl"]) {
    cpSync(join(original, "config/redis.conf"), join(copy, "config/redis.conf"));
    appendFileSync(join(copy, "config/redis.conf"), line);
    await assert.rejects(
      withHealthChecks(
        composeWith(
          variables,
          "up",
          "--wait",
          "--wait-timeout=15",
          "--no-deps",
          "--force-recreate",
          "redis-1",
        ),
      ),
    );
    await untilInSync();
    assert.match(await compose("logs", "redis-1"), /(polcy|aclfile)[^]*uses its last valid settings/);
    await project.killProcess(await project.primary(), "redis-server");
    await traffic.untilWriting();
    await untilInSync();
    for (const { id, service } of await project.pods("redis")) {
      assert.match(await compose("exec", service, "/usr/local/bin/redis-cli", "ping"), /NOAUTH/);
      if (service === "redis-1") assert.equal(await passesHealthCheck(id), false);
    }
  }
  await replaceInTurn(SERVERS);
}

async function replaceInTurn(services: readonly string[], variables: readonly string[] = []): Promise<void> {
  for (const service of services)
    await withHealthChecks(composeWith(variables, "up", "--wait", "--no-deps", "--force-recreate", service));
}

/** The container stays down until another server has accepted writes. */
async function interrupt(command: "stop" | "kill", { project, primary, traffic }: Scene): Promise<void> {
  await compose(command, primary);
  await traffic.untilWriting();
  await eventually(async () => assert.notEqual(await project.primary(), primary));
  await compose("start", primary);
}
