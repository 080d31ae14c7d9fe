/** A running project of deploy/compose, with the default ports. */
import assert from "node:assert/strict";
import { join } from "node:path";

import { eventually } from "../kubernetes/api.js";
import { CHECKOUT, inLab } from "../lab.js";
import { callOnce } from "../plain-client.js";
import type { RedisTarget } from "../plain-client.js";
import { passesHealthCheck, runningContainers, withHealthChecks } from "./engine.js";
import type { Container } from "./engine.js";

/** A server that returns compares or saves its dataset first, at a low CPU priority. */
export const HEAL_TIMEOUT_MS = 300_000;

export function compose(...args: readonly string[]): Promise<string> {
  return composeWith([], ...args);
}

/** @param variables As `NAME=VALUE`. */
export function composeWith(variables: readonly string[], ...args: readonly string[]): Promise<string> {
  return inLab(["env", ...variables, "docker-compose", ...args], { cwd: join(CHECKOUT, "deploy/compose") });
}

export async function removeProjects(): Promise<void> {
  for (const name of ["clusterduck", "queue"]) await compose("-p", name, "down", "--volumes", "--timeout=0");
}

export async function startProject(): Promise<Project> {
  await withHealthChecks(compose("up", "--wait", "--wait-timeout=180"));
  return new Project((await compose("exec", "coordinator-1", "cat", "/secrets/auth/password")).trim());
}

export class Project {
  readonly #password: string;

  constructor(password: string) {
    this.#password = password;
  }

  /** By default, the published write port. */
  target(host = "127.0.0.1", port = 6379): RedisTarget {
    return { host, port, password: this.#password };
  }

  /** The running containers of one kind. Named as in a Helm release, so that both share their clients. */
  async pods(kind: "redis" | "coordinator"): Promise<readonly Container[]> {
    return (await runningContainers()).filter(
      ({ project, service }) => project === "clusterduck" && service.startsWith(kind),
    );
  }

  /** The service that the write port routes to. */
  async primary(): Promise<string> {
    const runId = await this.#runId(this.target());
    for (const { service, ip } of await this.pods("redis"))
      if ((await this.#runId(this.target(ip))) === runId) return service;
    throw new Error("The write port routes to no server of this project");
  }

  /** Kills the processes whose command line starts with `name`, and leaves the container to its own scripts. */
  async killProcess(service: string, name: "redis-server" | "duck-agent"): Promise<void> {
    await compose(
      "exec",
      service,
      "sh",
      "-c",
      `kill -9 $(grep -lsz '^${name}' /proc/[0-9]*/cmdline | cut -d/ -f3)`,
    );
  }

  /** Waits until all servers are in sync, both ports and Sentinel route correctly, and `status` reports no problem. */
  async untilHealthy(): Promise<void> {
    await eventually(async () => {
      const info = String(await callOnce(this.target(), "INFO", "replication"));
      assert.equal(info.match(/state=online/g)?.length, 2, info);
      assert.match(
        String(await callOnce(this.target(undefined, 6380), "INFO", "replication")),
        /master_link_status:up/,
      );
      for (const { id, service } of await this.pods("redis"))
        assert.ok(await passesHealthCheck(id), `${service} is unhealthy`);
      for (const { ip } of await this.pods("coordinator")) {
        const [host] = (await callOnce(
          this.target(ip, 26379),
          "SENTINEL",
          "GET-MASTER-ADDR-BY-NAME",
          "cache",
        )) as [string];
        assert.equal(await this.#runId(this.target(host)), await this.#runId(this.target()));
      }
      assert.match(await compose("exec", "coordinator-1", "duckctl", "status", "--check"), /^No problems$/m);
    }, HEAL_TIMEOUT_MS);
  }

  async #runId(target: RedisTarget): Promise<string | undefined> {
    return /run_id:(\w+)/.exec(String(await callOnce(target, "INFO", "server")))?.[1];
  }
}
