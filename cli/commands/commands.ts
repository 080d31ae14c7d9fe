import type { Command } from "commander";

import type { CommandContext, DuckctlCommand } from "./command.js";
import { pathOf } from "./examples.js";

/** A command's entry in the top-level help, and the loader for its options, subcommands and action. */
type CommandStub = {
  readonly alias?: string;
  readonly description: string;
  readonly isHidden?: true;
  /** Called only when the command is invoked, to keep startup fast. */
  readonly load: () => Promise<(command: DuckctlCommand, context: CommandContext) => void>;
};

/** The commands by heading, in the order of the top-level help. A name has its arguments if that help shows them. */
const GROUPS: Readonly<Record<string, Readonly<Record<string, CommandStub>>>> = {
  "Monitor and troubleshoot:": {
    status: {
      description: "show overall health, problems first",
      load: async () => (await import("./online-commands.js")).defineStatus,
    },
    "explain <cluster-or-node> [addr]": {
      description: "explain why a node or a cluster is in its state",
      load: async () => (await import("./online-commands.js")).defineExplain,
    },
    events: {
      description: "list or follow events, oldest first",
      load: async () => (await import("./online-commands.js")).defineEvents,
    },
    incidents: {
      alias: "incident",
      description: "list and acknowledge incidents",
      load: async () => (await import("./online-commands.js")).addIncidentCommands,
    },
    "uptime [cluster]": {
      description: "show the availability of clusters and nodes",
      load: async () => (await import("./online-commands.js")).defineUptime,
    },
    checks: {
      alias: "check",
      description: "list and run health checks",
      load: async () => (await import("./online-commands.js")).addCheckCommands,
    },
    dashboard: {
      alias: "ui",
      description: "sign in to the web UI",
      load: async () => (await import("./dashboard.js")).defineDashboard,
    },
    ls: {
      description: "print clusters, nodes and agents as a tree",
      load: async () => (await import("./online-commands.js")).defineLs,
    },
    wait: {
      description: "wait for nodes or load balancers, in scripts",
      load: async () => (await import("./nodes/wait.js")).defineWait,
    },
  },
  "Manage nodes and traffic:": {
    clusters: {
      alias: "cluster",
      description: "list and restart clusters (named groups of nodes)",
      load: async () => (await import("./online-commands.js")).addClusterCommands,
    },
    nodes: {
      alias: "node",
      description: "list, add, drain, promote and remove nodes",
      load: async () => (await import("./online-commands.js")).addNodeCommands,
    },
    restarts: {
      description: "show, pause, resume and cancel rolling restarts",
      load: async () => (await import("./online-commands.js")).addRestartCommands,
    },
    balancers: {
      alias: "balancer",
      description: "inspect, reload and roll back load balancers",
      load: async () => (await import("./online-commands.js")).addBalancerCommands,
    },
    triggers: {
      alias: "trigger",
      description: "list, run and test triggers and notifications",
      load: async () => (await import("./online-commands.js")).addTriggerCommands,
    },
  },
  "Redis failover:": {
    failovers: {
      alias: "failover",
      description: "show failover history and check readiness",
      load: async () => (await import("./online-commands.js")).addFailoverCommands,
    },
    sentinels: {
      description: "migrate from Redis Sentinel, or back to it",
      load: async () => (await import("./redis/sentinels.js")).addSentinelCommands,
    },
  },
  "Configure and back up:": {
    config: {
      description: "validate, apply and revert the configuration",
      load: async () => (await import("./config.js")).addConfigCommands,
    },
    snapshot: {
      description: "back up the coordinators' state",
      load: async () => (await import("./snapshot.js")).addSnapshotCommands,
    },
  },
  "Manage hosts:": {
    agents: {
      alias: "agent",
      description: "list, add, drain and remove agents",
      load: async () => (await import("./online-commands.js")).addAgentCommands,
    },
    coordinators: {
      alias: "coordinator",
      description: "manage coordinators and read their logs",
      load: async () => (await import("./online-commands.js")).addCoordinatorCommands,
    },
    tokens: {
      alias: "token",
      description: "manage join tokens for coordinators and agents",
      load: async () => (await import("./online-commands.js")).addTokenCommands,
    },
  },
  "Security:": {
    tls: {
      description: "create and renew TLS certificates",
      load: async () => (await import("./access/tls.js")).addTlsCommands,
    },
    "gen-tls": {
      description: "same as tls init",
      isHidden: true,
      load: async () => (await import("./access/tls.js")).defineTlsInit,
    },
    secrets: {
      description: "create the secret files for Kubernetes or Compose",
      load: async () => (await import("./access/tls.js")).addSecretCommands,
    },
    access: {
      description: "manage access tokens",
      load: async () => (await import("./online-commands.js")).addAccessCommands,
    },
    audit: {
      description: "show the audit log",
      load: async () => (await import("./online-commands.js")).addAuditCommands,
    },
  },
  "Commands of the original clusterduck:": {
    "insert-node": {
      description: "same as nodes add",
      load: async () => (await import("./online-commands.js")).defineInsertNode,
    },
    "delete-node <cluster> <addr>": {
      description: "same as nodes remove",
      load: async () => (await import("./online-commands.js")).defineDeleteNode,
    },
    "node-info <cluster> <addr>": {
      description: "same as nodes get",
      load: async () => (await import("./online-commands.js")).defineNodeInfo,
    },
    edit: {
      description: "same as config edit",
      load: async () => (await import("./online-commands.js")).defineEdit,
    },
  },
  "Set up duckctl:": {
    contexts: {
      alias: "context",
      description: "save and switch connection settings",
      load: async () => (await import("./access/contexts.js")).addContextCommands,
    },
    completion: {
      description: "print a shell completion script",
      load: async () => (await import("../completion/completion-script.js")).defineCompletion,
    },
    version: {
      description: "print the version and the commit",
      load: async () => (await import("./version.js")).defineVersion,
    },
  },
};

/** Registers a stub for each top-level command. Commands that are added later join the last group. */
export function addCommandStubs(program: Command): void {
  for (const [heading, stubs] of Object.entries(GROUPS)) {
    program.commandsGroup(heading);
    for (const [usage, { alias, description, isHidden }] of Object.entries(stubs)) {
      const command = program.command(usage, { hidden: isHidden === true }).description(description);
      if (alias !== undefined) command.alias(alias);
      addHelpHint(command);
    }
  }
}

/** Loads the implementation of a stub. Call it once per command. Does nothing for other commands. */
export async function loadCommand(command: Command, context: CommandContext): Promise<void> {
  const stubs = Object.values(GROUPS).flatMap((group) => Object.entries(group));
  const [, stub] = stubs.find(([usage]) => usage.split(" ")[0] === command.name()) ?? [];
  if (stub === undefined || command.parent?.parent !== null) return;
  const define = await stub.load();
  define(command as DuckctlCommand, context);
  command.commands.forEach(addHelpHint);
}

/** Makes usage errors end with a `try:` hint, like all other errors. */
export function addHelpHint(command: Command): void {
  command.showHelpAfterError(`  try: ${pathOf(command)} --help`);
}
