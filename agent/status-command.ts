import Table from "cli-table3";
import prettyMilliseconds from "pretty-ms";
import { readFileConfig } from "../common/config/load.js";
import type { CommonFlags, DaemonCommands } from "../common/daemon/command-line.js";
import { EXIT } from "../common/exit-code.js";
import { ABSTAIN_LEVEL } from "../common/model/assignment.js";
import { counted } from "../common/text/plural.js";
import { readStatus } from "./status.js";
import type { AgentStatus } from "./status.js";

/** `duck-agent status`: the streams, checks and self-doubt of the agent that this configuration describes. */
export function addStatusCommand({ program, io, exit, withCommonFlags }: DaemonCommands): void {
  withCommonFlags(program.command("status"))
    .description("show the running agent's coordinator connections, health checks, proxies and servers")
    .option("--json", "print the status as JSON")
    .action(async (flags: CommonFlags & { json?: true }) => {
      const status = await readStatus(readFileConfig(flags.config).agent.stateDir);
      io.out(flags.json === true ? `${JSON.stringify(status, null, 2)}\n` : describeStatus(status));
      if (!isWell(status)) exit(EXIT.degraded);
    });
}

/** Whether every coordinator is there and the agent trusts its own eyes. */
function isWell(status: AgentStatus): boolean {
  return (
    status.streams.every(({ state }) => state === "connected") &&
    status.selfDoubt.level < ABSTAIN_LEVEL &&
    status.proxies.every(({ error }) => error === "")
  );
}

/** `duck-agent status` for people. */
function describeStatus(status: AgentStatus): string {
  const { checks, selfDoubt } = status;
  const effect = selfDoubt.level < ABSTAIN_LEVEL ? "check timeouts extended" : "check timeouts ignored";
  const doubt =
    selfDoubt.level === 0
      ? "none"
      : `level ${selfDoubt.level} of ${ABSTAIN_LEVEL}, ${effect} (${selfDoubt.cause})`;
  return [
    `agent         ${status.id}, version ${status.version}, up ${prettyMilliseconds(status.uptimeMs, { compact: true })}`,
    `installation  ${status.clusterId === "" ? "not connected yet" : status.clusterId}`,
    `checks        ${counted(checks.checks, "check")} on ${counted(status.nodes, "node")}, p99 start delay ${checks.latenessP99Ms.toFixed(1)} ms`,
    `overload      ${doubt}`,
    "",
    streams(status),
    ...(status.proxies.length === 0 ? [] : ["", proxies(status)]),
    ...(status.servers.length === 0 ? [] : ["", servers(status)]),
    "",
  ].join("\n");
}

function streams(status: AgentStatus): string {
  const rows = status.streams.map((stream) => [
    stream.address,
    stream.coordinator === "" ? "-" : stream.coordinator,
    stream.state,
    String(stream.nodes),
    String(stream.buffered),
    String(stream.dropped),
    stream.error,
  ]);
  return table(["COORDINATOR", "ID", "STATE", "NODES", "BUFFERED", "DROPPED", "ERROR"], rows);
}

function proxies(status: AgentStatus): string {
  const rows = status.proxies.map((proxy) => [
    proxy.balancer,
    proxy.kind,
    proxy.appliedGeneration === "" ? "-" : proxy.appliedGeneration,
    proxy.observedGeneration === "" ? "-" : proxy.observedGeneration,
    proxy.error,
  ]);
  return table(["BALANCER", "TYPE", "APPLIED", "OBSERVED", "ERROR"], rows);
}

function servers(status: AgentStatus): string {
  const rows = status.servers.map(({ name, cluster, addr, phase, isRegistered }) => [
    name,
    cluster,
    addr,
    phase,
    isRegistered ? "yes" : "no",
  ]);
  return table(["SERVER", "CLUSTER", "ADDR", "PHASE", "REGISTERED"], rows);
}

/** Columns without lines, so that other programs can cut them. */
function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const nothing = {
    top: "",
    "top-mid": "",
    "top-left": "",
    "top-right": "",
    bottom: "",
    "bottom-mid": "",
    "bottom-left": "",
    "bottom-right": "",
    left: "",
    "left-mid": "",
    mid: "",
    "mid-mid": "",
    right: "",
    "right-mid": "",
    middle: "  ",
  };
  const drawn = new Table({
    chars: nothing,
    style: { "padding-left": 0, "padding-right": 0, head: [], border: [] },
  });
  drawn.push([...head], ...rows.map((row) => [...row]));
  return drawn
    .toString()
    .split("\n")
    .map((line) => line.trimEnd())
    .join("\n");
}
