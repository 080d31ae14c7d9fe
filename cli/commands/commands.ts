import type { Command } from "commander";

import type { CommandContext, DuckctlCommand } from "./command.js";
import { pathOf } from "./examples.js";

/** A command's entry in the top-level help, and the loader for its options, subcommands and action. */
type CommandStub = {
  /** The name, plus the arguments if the top-level help should show them. */
  readonly usage: string;
  readonly alias?: string;
  readonly description: string;
  readonly isHidden?: true;
  /** Called only when the command is invoked, to keep startup fast. */
  readonly load: () => Promise<(command: DuckctlCommand, context: CommandContext) => void>;
};

/** The commands by heading, in the order of the top-level help. */
const GROUPS: Readonly<Record<string, readonly CommandStub[]>> = {
  "Monitor and troubleshoot:": [
    {
      usage: "status",
      description: "show overall health, problems first",
      load: async () => (await import("./online-commands.js")).defineStatus,
    },
    {
      usage: "explain <cluster-or-node> [addr]",
      description: "explain why a node or a cluster is in its state",
      load: async () => (await import("./online-commands.js")).defineExplain,
    },
    {
      usage: "events",
      description: "list or follow events, oldest first",
      load: async () => (await import("./online-commands.js")).defineEvents,
    },
    {
      usage: "incidents",
      alias: "incident",
      description: "list and acknowledge incidents",
      load: async () => (await import("./online-commands.js")).addIncidentCommands,
    },
    {
      usage: "uptime [cluster]",
      description: "show the availability of clusters and nodes",
      load: async () => (await import("./online-commands.js")).defineUptime,
    },
    {
      usage: "checks",
      alias: "check",
      description: "list and run health checks",
      load: async () => (await import("./online-commands.js")).addCheckCommands,
    },
    {
      usage: "dashboard",
      alias: "ui",
      description: "sign in to the web UI",
      load: async () => (await import("./dashboard.js")).defineDashboard,
    },
    {
      usage: "ls",
      description: "print clusters, nodes and agents as a tree",
      load: async () => (await import("./online-commands.js")).defineLs,
    },
    {
      usage: "wait",
      description: "wait for nodes or load balancers, in scripts",
      load: async () => (await import("./wait.js")).defineWait,
    },
  ],
  "Manage nodes and traffic:": [
    {
      usage: "clusters",
      alias: "cluster",
      description: "list and restart clusters (named groups of nodes)",
      load: async () => (await import("./online-commands.js")).addClusterCommands,
    },
    {
      usage: "nodes",
      alias: "node",
      description: "list, add, drain, promote and remove nodes",
      load: async () => (await import("./online-commands.js")).addNodeCommands,
    },
    {
      usage: "restarts",
      description: "show, pause, resume and cancel rolling restarts",
      load: async () => (await import("./online-commands.js")).addRestartCommands,
    },
    {
      usage: "balancers",
      alias: "balancer",
      description: "inspect, reload and roll back load balancers",
      load: async () => (await import("./online-commands.js")).addBalancerCommands,
    },
    {
      usage: "triggers",
      alias: "trigger",
      description: "list, run and test triggers and notifications",
      load: async () => (await import("./online-commands.js")).addTriggerCommands,
    },
  ],
  "Redis failover:": [
    {
      usage: "failovers",
      alias: "failover",
      description: "show failover history and check readiness",
      load: async () => (await import("./online-commands.js")).addFailoverCommands,
    },
    {
      usage: "sentinels",
      description: "migrate from Redis Sentinel, or back to it",
      load: async () => (await import("./sentinels.js")).addSentinelCommands,
    },
  ],
  "Configure and back up:": [
    {
      usage: "config",
      description: "validate, apply and revert the configuration",
      load: async () => (await import("./config.js")).addConfigCommands,
    },
    {
      usage: "snapshot",
      description: "back up the coordinators' state",
      load: async () => (await import("./snapshot.js")).addSnapshotCommands,
    },
  ],
  "Manage hosts:": [
    {
      usage: "agents",
      alias: "agent",
      description: "list, add, drain and remove agents",
      load: async () => (await import("./online-commands.js")).addAgentCommands,
    },
    {
      usage: "coordinators",
      alias: "coordinator",
      description: "manage coordinators and read their logs",
      load: async () => (await import("./online-commands.js")).addCoordinatorCommands,
    },
    {
      usage: "tokens",
      alias: "token",
      description: "manage join tokens for coordinators and agents",
      load: async () => (await import("./online-commands.js")).addTokenCommands,
    },
  ],
  "Security:": [
    {
      usage: "tls",
      description: "create and renew TLS certificates",
      load: async () => (await import("./tls.js")).addTlsCommands,
    },
    {
      usage: "gen-tls",
      description: "same as tls init",
      isHidden: true,
      load: async () => (await import("./tls.js")).defineTlsInit,
    },
    {
      usage: "secrets",
      description: "create the secret files for Kubernetes or Compose",
      load: async () => (await import("./tls.js")).addSecretCommands,
    },
    {
      usage: "access",
      description: "manage access tokens",
      load: async () => (await import("./online-commands.js")).addAccessCommands,
    },
    {
      usage: "audit",
      description: "show the audit log",
      load: async () => (await import("./online-commands.js")).addAuditCommands,
    },
  ],
  "Commands of the original clusterduck:": [
    {
      usage: "insert-node",
      description: "same as nodes add",
      load: async () => (await import("./online-commands.js")).defineInsertNode,
    },
    {
      usage: "delete-node <cluster> <addr>",
      description: "same as nodes remove",
      load: async () => (await import("./online-commands.js")).defineDeleteNode,
    },
    {
      usage: "node-info <cluster> <addr>",
      description: "same as nodes get",
      load: async () => (await import("./online-commands.js")).defineNodeInfo,
    },
    {
      usage: "edit",
      description: "same as config edit",
      load: async () => (await import("./online-commands.js")).defineEdit,
    },
  ],
  "Set up duckctl:": [
    {
      usage: "contexts",
      alias: "context",
      description: "save and switch connection settings",
      load: async () => (await import("./contexts.js")).addContextCommands,
    },
    {
      usage: "completion",
      description: "print a shell completion script",
      load: async () => (await import("../completion/completion-script.js")).defineCompletion,
    },
    {
      usage: "version",
      description: "print the version and the commit",
      load: async () => (await import("./version.js")).defineVersion,
    },
  ],
};

/** Registers a stub for each top-level command. Commands that are added later join the last group. */
export function addCommandStubs(program: Command): void {
  for (const [heading, stubs] of Object.entries(GROUPS)) {
    program.commandsGroup(heading);
    for (const { usage, alias, description, isHidden } of stubs) {
      const command = program.command(usage, { hidden: isHidden === true }).description(description);
      if (alias !== undefined) command.alias(alias);
      addHelpHint(command);
    }
  }
}

/** Loads the implementation of a stub. Call it once per command. Does nothing for other commands. */
export async function loadCommand(command: Command, context: CommandContext): Promise<void> {
  const stub = Object.values(GROUPS)
    .flat()
    .find(({ usage }) => usage.split(" ")[0] === command.name());
  if (stub === undefined || command.parent?.parent !== null) return;
  const define = await stub.load();
  define(command as DuckctlCommand, context);
  command.commands.forEach(addHelpHint);
}

/** Makes usage errors end with a `try:` hint, like all other errors. */
export function addHelpHint(command: Command): void {
  command.showHelpAfterError(`  try: ${pathOf(command)} --help`);
}
