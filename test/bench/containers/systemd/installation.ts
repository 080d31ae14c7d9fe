/** The installations of the production pages, made with the pages' own commands. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { shellQuote } from "../../../../common/text/shell-quote.js";
import { hostSteps } from "../../../support/docs/host-steps.js";
import { productionSteps } from "../../../support/docs/production-page.js";
import { eventually } from "../kubernetes/api.js";
import { CHECKOUT } from "../lab.js";
import { callOnce } from "../plain-client.js";
import type { RedisTarget } from "../plain-client.js";
import { HOSTS, bootBlank, ipOf, on, outputOf } from "./hosts.js";

const HEALTHY_TIMEOUT_MS = 120_000;

export class Installation {
  readonly password: string;
  /** The host whose HAProxy the client uses. */
  proxy = "c2";

  constructor(password: string) {
    this.password = password;
  }

  /** A Redis server, or without an address the client's HAProxy. */
  target(ip?: string): RedisTarget {
    return { host: ip ?? ipOf(this.proxy), port: ip === undefined ? 6380 : 6379, password: this.password };
  }

  pods(): Promise<readonly { readonly ip: string }[]> {
    return Promise.resolve(HOSTS.map((host) => ({ ip: ipOf(host) })));
  }

  async primary(): Promise<string> {
    for (const host of HOSTS) {
      const role = await callOnce(this.target(ipOf(host)), "ROLE").catch(() => null);
      if (Array.isArray(role) && role[0] === "master") return host;
    }
    throw new Error("No server is the primary");
  }

  /** Runs duckctl beside the client's HAProxy, whatever its exit code. */
  duckctl(args: string): Promise<string> {
    return outputOf(this.proxy, `duckctl ${args}`);
  }

  async untilHealthy(): Promise<void> {
    await eventually(async () => {
      assert.match(await this.duckctl("status"), /^No problems/m);
      assert.match(await this.duckctl("failovers check cache"), /is ready for automatic failover/);
    }, HEALTHY_TIMEOUT_MS);
  }
}

export async function followRedisPage(): Promise<{
  readonly installation: Installation;
  readonly note: string;
}> {
  const note = await followPage(productionSteps());
  const password = /password: (\S+)/.exec(await on("c1", "cat cache.yaml"))?.[1] ?? "";
  const installation = new Installation(password);
  await installation.untilHealthy();
  for (const host of HOSTS) {
    assert.equal(await callOnce({ host: ipOf(host), port: 6380, password }, "GET", "visits"), "1");
    await assert.rejects(callOnce({ host: ipOf(host), port: 6379, password: "" }, "GET", "visits"), /NOAUTH/);
  }
  assert.notEqual(await installation.primary(), "c1", "The restart did not switch over");
  return { installation, note };
}

/** Redis is not installed here, so it cannot supply a library that the package fails to declare. */
export async function followLoadBalancerPage(): Promise<string> {
  const page = readFileSync(join(CHECKOUT, "docs/load-balancers/production.md"), "utf8");
  const note = await followPage(hostSteps(page));
  await eventually(
    async () => assert.match(await outputOf("c1", "duckctl status"), /^No problems/m),
    HEALTHY_TIMEOUT_MS,
  );
  return note;
}

/** Follows a page on blank hosts, one command at a time, and prints what an operator would see. */
async function followPage(steps: ReturnType<typeof hostSteps>): Promise<string> {
  await bootBlank(...HOSTS);
  const startedMs = performance.now();
  let joinCommands: string[] = [];
  for (const { host, command: shown } of steps) {
    // The page abbreviates the token of the commands that `init` prints.
    const command = shown.endsWith("…") ? (joinCommands.shift() ?? "") : shown;
    assert.ok(command.startsWith(shown.replace(/…$/, "")), `init does not print ${shown}`);
    const output = command.startsWith("duck-agent setup")
      ? await on(host, `script -qec ${shellQuote(command)} /dev/null`, "y\n")
      : await on(host, command);
    if (joinCommands.length === 0) joinCommands = output.match(/^duck-coordinator join .*/gm) ?? [];
    const visible = command.startsWith("apt") ? "" : output.replaceAll(/duckjoin1\.\S+/g, "duckjoin1.…");
    console.error(`  ${host}# ${shown.split("\n")[0]}\n${visible.replaceAll(/^(?=.)/gm, "    ")}`.trimEnd());
  }
  const seconds = Math.round((performance.now() - startedMs) / 1_000);
  return `${steps.length} commands in ${seconds} s`;
}
