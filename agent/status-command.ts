import { describeRejection } from "../common/config/files/file-trouble.js";
import { readRunningSettings } from "../common/config/files/last-good-file.js";
import type { CommonFlags, DaemonCommands } from "../common/daemon/command-line.js";
import { EXIT } from "../common/exit-code.js";
import { ABSTAIN_LEVEL } from "../common/model/assignment.js";
import { formatLargestUnit } from "../common/text/duration.js";
import { counted } from "../common/text/plural.js";
import { formatTable } from "../common/text/table.js";
import { readStatus, agentWarningText } from "./status.js";
import type { AgentStatus } from "./status.js";
import type { AgentModuleCommands, AgentStatusText } from "./module.js";

/** `duck-agent status`: shows the streams, checks and overload level of the running agent. */
export function addAgentStatusCommand(
  { program, io, exit, withCommonFlags }: DaemonCommands,
  modules: readonly AgentModuleCommands[],
): void {
  withCommonFlags(program.command("status"))
    .description("show the running agent's coordinator connections, health checks, proxies and servers")
    .option("--json", "print the status as JSON")
    .action(async (flags: CommonFlags & { json?: true }) => {
      const { config, rejection } = readRunningSettings(flags.config, ({ agent }) => agent.stateDir);
      // If no agent responds, the invalid file is the likely cause.
      const running = await readStatus(config.agent.stateDir).catch((thrown: unknown) => {
        throw rejection ?? thrown;
      });
      // The agent needs a moment to notice an edit.
      const status =
        rejection === undefined || running.fileProblem !== undefined
          ? running
          : { ...running, fileProblem: describeRejection(rejection, flags.config) };
      const parts = await Promise.all(
        modules.flatMap(({ describeStatus }) => describeStatus?.(status) ?? []),
      );
      io.out(
        flags.json === true ? `${JSON.stringify(status, null, 2)}\n` : describeAgentStatus(status, parts),
      );
      if (rejection !== undefined) exit(EXIT.usage);
      else if (!isHealthy(status) || parts.some(({ isDegraded }) => isDegraded)) exit(EXIT.degraded);
    });
}

/** Whether all coordinators are connected, overload is below its highest level, and nothing has an error. */
function isHealthy(status: AgentStatus): boolean {
  return (
    status.streams.every(({ state }) => state === "connected") &&
    status.selfDoubt.level < ABSTAIN_LEVEL &&
    status.proxies.every(({ error }) => error === "") &&
    (status.sourceProblems ?? []).length === 0
  );
}

export function describeAgentStatus(status: AgentStatus, parts: readonly AgentStatusText[] = []): string {
  const { checks, selfDoubt } = status;
  const effect = selfDoubt.level < ABSTAIN_LEVEL ? "check timeouts extended" : "check timeouts ignored";
  const overload =
    selfDoubt.level === 0
      ? "none"
      : `level ${selfDoubt.level} of ${ABSTAIN_LEVEL}, ${effect} (${selfDoubt.cause})`;
  return [
    `agent         ${status.id}, version ${status.version}, up ${formatLargestUnit(status.uptimeMs)}`,
    `installation  ${status.clusterId === "" ? "not connected yet" : status.clusterId}`,
    `checks        ${counted(checks.checks, "check")} on ${counted(status.nodes, "node")}, p99 start delay ${checks.latenessP99Ms.toFixed(1)} ms`,
    `overload      ${overload}`,
    ...parts.flatMap(({ summary = [] }) => summary),
    ...(status.fileProblem === undefined ? [] : [agentWarningText(status.fileProblem)]),
    "",
    streamsTable(status),
    ...(status.proxies.length === 0 ? [] : ["", proxiesTable(status)]),
    ...(status.servers.length === 0 ? [] : ["", serversTable(status)]),
    ...parts.flatMap(({ details = [] }) => details),
    ...sourceLines(status),
    "",
  ].join("\n");
}

function streamsTable(status: AgentStatus): string {
  const rows = status.streams.map((stream) => [
    stream.address,
    stream.coordinator === "" ? "-" : stream.coordinator,
    stream.state,
    String(stream.nodes),
    String(stream.buffered),
    String(stream.dropped),
    stream.error,
  ]);
  return renderTable(["COORDINATOR", "ID", "STATE", "NODES", "BUFFERED", "DROPPED", "ERROR"], rows);
}

function proxiesTable(status: AgentStatus): string {
  const rows = status.proxies.map((proxy) => [
    proxy.balancer,
    proxy.kind,
    proxy.appliedGeneration === "" ? "-" : proxy.appliedGeneration,
    proxy.observedGeneration === "" ? "-" : proxy.observedGeneration,
    proxy.error,
  ]);
  return renderTable(["BALANCER", "TYPE", "APPLIED", "OBSERVED", "ERROR"], rows);
}

function serversTable(status: AgentStatus): string {
  const rows = status.servers.map(({ name, cluster, addr, phase, isRegistered }) => [
    name,
    cluster,
    addr,
    phase,
    isRegistered ? "yes" : "no",
  ]);
  return renderTable(["SERVER", "CLUSTER", "ADDR", "PHASE", "REGISTERED"], rows);
}

function sourceLines({ sources = [], sourceProblems = [] }: AgentStatus): readonly string[] {
  const rows = sources.map(({ name, nodes }) => [name, String(nodes)]);
  return [
    ...(rows.length === 0 ? [] : ["", renderTable(["SOURCE", "NODES"], rows)]),
    ...sourceProblems.map(agentWarningText),
  ];
}

function renderTable(headers: readonly string[], rows: readonly (readonly string[])[]): string {
  return formatTable(headers, rows).trimEnd();
}
