import type { Command } from "commander";

type Example = readonly [purpose: string, line: string];

/** Examples for `--help` and the man page, by command path. */
export const EXAMPLES: Readonly<Record<string, readonly Example[]>> = {
  duckctl: [
    ["What is wrong right now?", "duckctl status"],
    ["Why is this node down?", "duckctl explain web 10.0.0.1:80"],
    ["Watch the nodes of a cluster", "duckctl nodes list web --watch"],
    ["Take a node out for 30 minutes", "duckctl nodes drain web 10.0.0.1:80 --for 30m"],
    ["Switch over to a Redis replica", "duckctl nodes promote cache 10.0.0.2:6379"],
    ["Preview a configuration change", "duckctl config diff clusterduck.yaml"],
  ],
  "duckctl status": [
    ["Refresh on every event", "duckctl status --watch"],
    ["Exit with code 5 on errors", "duckctl status --check"],
  ],
  "duckctl explain": [
    ["Why is this node down?", "duckctl explain web 10.0.0.1:80"],
    ["Which nodes are in rotation?", "duckctl explain web"],
  ],
  "duckctl events": [
    ["One cluster in the last hour", "duckctl events --cluster web --since 1h"],
    ["Follow failovers as JSON", "duckctl events -f --type failover -o json"],
  ],
  "duckctl uptime": [
    ["All clusters in the last week", "duckctl uptime --since 7d"],
    ["One month for a spreadsheet", "duckctl uptime web --since 2026-03-01 --until 2026-04-01 -o csv"],
  ],
  "duckctl wait": [
    ["Until all nodes are healthy", "duckctl wait nodes web --for healthy --timeout 1m"],
    ["Until all proxies are in sync", "duckctl wait balancers"],
  ],
  "duckctl nodes": [
    ["List the nodes that are down", "duckctl nodes list --state down"],
    ["Add a node", "duckctl nodes add web 10.0.0.3:80 weight=10"],
    ["Take a node out of rotation", "duckctl nodes disable web 10.0.0.1:80"],
    ["Put it back", "duckctl nodes enable web 10.0.0.1:80"],
  ],
  "duckctl nodes list": [
    ["Watch the nodes of a cluster", "duckctl nodes list web --watch"],
    ["Names only, for scripts", "duckctl nodes list --state down -o name"],
  ],
  "duckctl nodes drain": [
    ["Drain for 30 minutes", "duckctl nodes drain web 10.0.0.1:80 --for 30m --reason upgrade"],
  ],
  "duckctl nodes promote": [
    ["Preview a switchover", "duckctl nodes promote cache 10.0.0.2:6379 --dry-run"],
    ["Switch over", "duckctl nodes promote cache 10.0.0.2:6379"],
  ],
  "duckctl failovers": [
    ["Would a failover work?", "duckctl failovers check cache"],
    ["Show the last failover", "duckctl failovers show"],
    ["Switch over manually", "duckctl nodes promote cache 10.0.0.2:6379"],
  ],
  "duckctl incidents": [["Acknowledge for two hours", "duckctl incidents ack --for 2h"]],
  "duckctl config": [
    ["Save the active configuration", "duckctl config show > clusterduck.yaml"],
    ["Preview your changes", "duckctl config diff clusterduck.yaml"],
    ["Apply them", "duckctl config apply clusterduck.yaml"],
    ["Restore that of two hours ago", "duckctl config revert 2h"],
  ],
  "duckctl config apply": [
    ["Preview", "duckctl config apply clusterduck.yaml --dry-run"],
    ["Apply with a reason", "duckctl config apply clusterduck.yaml --reason OPS-1234"],
  ],
  "duckctl agents": [
    ["Add a host", "duckctl agents add web-3"],
    ["Drain a host before a reboot", "duckctl agents drain web-1 --for 2h"],
  ],
  "duckctl completion": [["Install for bash", "duckctl completion bash > /etc/bash_completion.d/duckctl"]],
};

/** The full command path, such as `duckctl nodes list`. */
export function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}

/** The examples section of a command's help. Empty if there are none. */
export function examplesText(command: Command): string {
  const examples = EXAMPLES[pathOf(command)] ?? [];
  const lines = examples.flatMap(([purpose, line]) => [`  # ${purpose}`, `  ${line}`]);
  return lines.length === 0 ? "" : ["", "Examples:", ...lines].join("\n");
}
