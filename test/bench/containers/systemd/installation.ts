/** The installation of docs/redis/production.md, made with that page's own commands. */
import assert from "node:assert/strict";

import { shellQuote } from "../../../../common/text/shell-quote.js";
import { productionSteps } from "../../../support/docs/production-page.js";
import { eventually } from "../kubernetes/api.js";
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

/** Follows the page on blank hosts, one command at a time, and prints what an operator would see. */
export async function followPage(): Promise<{ readonly installation: Installation; readonly note: string }> {
  await bootBlank(...HOSTS);
  const steps = productionSteps();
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
  const password = /password: (\S+)/.exec(await on("c1", "cat cache.yaml"))?.[1] ?? "";
  const installation = new Installation(password);
  await installation.untilHealthy();
  for (const host of HOSTS) {
    assert.equal(await callOnce({ host: ipOf(host), port: 6380, password }, "GET", "visits"), "1");
    await assert.rejects(callOnce({ host: ipOf(host), port: 6379, password: "" }, "GET", "visits"), /NOAUTH/);
  }
  assert.notEqual(await installation.primary(), "c1", "The restart did not switch over");
  return { installation, note: `${steps.length} commands in ${seconds} s` };
}
