import { Option } from "commander";
import { addGenTlsCommand } from "../common/daemon/gen-tls.js";
import { ClusterduckError } from "../common/errors.js";
import type { DaemonProgram } from "../common/daemon/command-line.js";
import { tagOption } from "../common/daemon/repeated-options.js";
import { counted } from "../common/text/plural.js";
import { addHostCommands } from "./host/commands.js";
import { addJoinCommand } from "./join/join-command.js";
import { addAgentStatusCommand } from "./status-command.js";
import type { AgentModule } from "./module.js";

const PROGRAM = "duck-agent";

/** The definition of the duck-agent program: its paths, subcommands and entry points. */
export const agentDaemon = (modules: readonly AgentModule[]): DaemonProgram => ({
  name: PROGRAM,
  description:
    "Runs health checks on this host, reports the results to the coordinators, and updates local load balancers",
  paths: ({ agent }) => agent,
  summary: ({ agent }) => ({
    line:
      `agent "${agent.id}", ${counted(agent.coordinators.length, "coordinator")}, ${counted(agent.nodes.length, "node")}, ` +
      counted(Object.keys(agent.proxies).length, "proxy", "proxies"),
    warnings:
      agent.coordinators.length === 0 ? ["agent.coordinators is empty, so the agent cannot start"] : [],
  }),
  run: async ({ file, start, pidFile, logger }) => {
    if (start === null)
      throw new ClusterduckError("INVALID_ARGUMENT", "The agent needs a configuration file");
    // Imported lazily, because a server supervisor (`duck-agent run -- COMMAND`) does not need the agent's code.
    const { runAgentService } = await import("./service.js");
    await runAgentService({ program: PROGRAM, modules, file, start, pidFile, logger });
  },
  runServer: {
    options: [
      new Option(
        "--cluster <name>",
        "cluster that the server joins; default: the only cluster in the configuration file",
      ),
      new Option(
        "--name <name>",
        "name that identifies the server across restarts; default: the first word of the command",
      ),
      new Option("--ports <range>", "port range to pick a free port from; default: 7000-7099"),
      new Option(
        "--host <address>",
        "address that clients connect to; default: the local address used to reach the coordinators",
      ),
      tagOption(),
      new Option("--user <name>", "run the server as this user"),
      new Option("--drain <time>", "time for clients to finish before the server is stopped; default: 10s"),
      new Option("--stop-timeout <time>", "time from SIGTERM until the server is killed; default: 30s"),
    ],
    run: async (command, request) => (await import("./servers/run-server.js")).runServer(command, request),
  },
  addCommands: (context) => {
    const commands = modules.flatMap((module) => module.commands ?? []);
    addAgentStatusCommand(context, commands);
    for (const { add } of commands) add?.(context);
    addJoinCommand(context);
    addHostCommands(context, commands);
    addGenTlsCommand(context, { role: "agent", section: "agent", settings: ({ agent }) => agent });
  },
});
