import type { Command } from "commander";

import type { CommandContext } from "./command.js";

/** What the top-level help says of a command, and where its rest is: options, subcommands and what it does. */
type Outline = {
  /** Its name, and arguments where the top-level help should show them. */
  readonly usage: string;
  readonly alias?: string;
  readonly description: string;
  readonly isHidden?: true;
  /** Loaded when it is called, for nobody should wait for the other commands. */
  readonly load: () => Promise<(command: Command, context: CommandContext) => void>;
};

/** In the order of the help. */
const COMMANDS: readonly Outline[] = [
  {
    usage: "status",
    description: "everything at a glance, problems first",
    load: async () => (await import("./asking.js")).defineStatus,
  },
  {
    usage: "explain <cluster-or-node> [addr]",
    description: "why a node is in its state, or who serves in a cluster, who does not, and why",
    load: async () => (await import("./asking.js")).defineExplain,
  },
  {
    usage: "events",
    description: "what has happened, oldest first; the index resumes it",
    load: async () => (await import("./asking.js")).defineEvents,
  },
  {
    usage: "wait",
    description: "until nodes are as wanted, or proxies run what they should",
    load: async () => (await import("./wait.js")).defineWait,
  },
  {
    usage: "clusters",
    alias: "cluster",
    description: "named groups of nodes",
    load: async () => (await import("./asking.js")).addClusterCommands,
  },
  {
    usage: "nodes",
    alias: "node",
    description: "the service instances traffic goes to",
    load: async () => (await import("./asking.js")).addNodeCommands,
  },
  {
    usage: "checks",
    alias: "check",
    description: "how nodes are looked at",
    load: async () => (await import("./asking.js")).addCheckCommands,
  },
  {
    usage: "failovers",
    alias: "failover",
    description: "failovers and switchovers of Redis primaries",
    load: async () => (await import("./asking.js")).addFailoverCommands,
  },
  {
    usage: "incidents",
    alias: "incident",
    description: "what broke, who was told, and who looks after it",
    load: async () => (await import("./asking.js")).addIncidentCommands,
  },
  {
    usage: "sentinels",
    description: "take over from Redis Sentinel, or give back",
    load: async () => (await import("./sentinels.js")).addSentinelCommands,
  },
  {
    usage: "triggers",
    alias: "trigger",
    description: "commands that events run",
    load: async () => (await import("./asking.js")).addTriggerCommands,
  },
  {
    usage: "balancers",
    alias: "balancer",
    description: "proxies under management",
    load: async () => (await import("./asking.js")).addBalancerCommands,
  },
  {
    usage: "agents",
    alias: "agent",
    description: "the observers on the hosts",
    load: async () => (await import("./asking.js")).addAgentCommands,
  },
  {
    usage: "coordinators",
    alias: "coordinator",
    description: "the members of the tier that decides",
    load: async () => (await import("./asking.js")).addCoordinatorCommands,
  },
  {
    usage: "tokens",
    alias: "token",
    description: "what lets one new coordinator join, once and within a time",
    load: async () => (await import("./asking.js")).addTokenCommands,
  },
  {
    usage: "access",
    description: "who else may look or change something: access tokens",
    load: async () => (await import("./asking.js")).addAccessCommands,
  },
  {
    usage: "audit",
    description: "who has changed what, and who was refused",
    load: async () => (await import("./asking.js")).addAuditCommands,
  },
  {
    usage: "dashboard",
    description: "open the page of the coordinators, signed in as who you are",
    load: async () => (await import("./dashboard.js")).defineDashboard,
  },
  {
    usage: "config",
    description: "the configuration that the coordinators share",
    load: async () => (await import("./config.js")).addConfigCommands,
  },
  {
    usage: "snapshot",
    description: "the replicated state as one file",
    load: async () => (await import("./snapshot.js")).addSnapshotCommands,
  },
  {
    usage: "tls",
    description: "certificates of coordinators, agents and operators",
    load: async () => (await import("./tls.js")).addTlsCommands,
  },
  {
    usage: "gen-tls",
    description: "as tls init",
    isHidden: true,
    load: async () => (await import("./tls.js")).defineTlsInit,
  },
  {
    usage: "contexts",
    alias: "context",
    description: "coordinators and certificates under names of your own",
    load: async () => (await import("./contexts.js")).addContextCommands,
  },
  // The original's words for what is spelled `nodes add` and so on now: fingers and scripts know them.
  {
    usage: "insert-node",
    description: "as nodes add",
    load: async () => (await import("./asking.js")).defineInsertNode,
  },
  {
    usage: "delete-node <cluster> <addr>",
    description: "as nodes remove",
    load: async () => (await import("./asking.js")).defineDeleteNode,
  },
  {
    usage: "node-info <cluster> <addr>",
    description: "as nodes get",
    load: async () => (await import("./asking.js")).defineNodeInfo,
  },
  {
    usage: "ls",
    description: "print the live tree of clusters, nodes, checks, triggers, balancers and agents",
    load: async () => (await import("./asking.js")).defineLs,
  },
  {
    usage: "edit",
    description: "as config edit",
    load: async () => (await import("./asking.js")).defineEdit,
  },
  {
    usage: "version",
    description: "print the version and the commit it was built from",
    load: async () => (await import("./version.js")).defineVersion,
  },
  {
    usage: "completion",
    description: "print a completion script, as in: source <(duckctl completion bash)",
    load: async () => (await import("./completion.js")).defineCompletion,
  },
];

/** Adds all commands, each as far as the top-level help tells of it. */
export function outlineCommands(program: Command): void {
  for (const { usage, alias, description, isHidden } of COMMANDS) {
    const command = program.command(usage, { hidden: isHidden === true }).description(description);
    if (alias !== undefined) command.alias(alias);
    tellHelp(command);
  }
}

/** Adds the rest of an outlined command; to be called once. Others, as subcommands, are whole. */
export async function loadCommand(command: Command, context: CommandContext): Promise<void> {
  const outline = COMMANDS.find(({ usage }) => usage.split(" ")[0] === command.name());
  if (outline === undefined || command.parent?.parent !== null) return;
  const define = await outline.load();
  define(command, context);
  command.commands.forEach(tellHelp);
}

/** A wrong command line is answered as every other error is: with the next command. */
export function tellHelp(command: Command): void {
  const path: string[] = [];
  for (let at: Command | null = command; at !== null; at = at.parent) path.unshift(at.name());
  command.showHelpAfterError(`  try: ${path.join(" ")} --help`);
}
