import { Option } from "commander";
import { addGenTlsCommand } from "../common/daemon/gen-tls.js";
import { ClusterduckError } from "../common/errors.js";
import type { DaemonProgram } from "../common/daemon/command-line.js";
import { addJoinCommand } from "./join/join-command.js";
import type { RunServerOptions } from "./servers/run-server.js";
import { addStatusCommand } from "./status-command.js";

const PROGRAM = "duck-agent";

/** What the program duck-agent is made of. */
export const agentDaemon: DaemonProgram = {
  name: PROGRAM,
  description: "Checks the services beside it, reports to the coordinators, and applies what they render",
  places: ({ agent }) => ({ pidFile: agent.pidFile, logDir: agent.logDir, stateDir: agent.stateDir }),
  summary: ({ agent }) => ({
    line:
      `agent "${agent.id}", ${agent.coordinators.length} coordinators, ${agent.nodes.length} nodes, ` +
      `${Object.keys(agent.proxies).length} proxies`,
    warnings:
      agent.coordinators.length === 0 ? ["agent.coordinators is empty, so the agent cannot start"] : [],
  }),
  run: async ({ file, config, pidFile, logger }) => {
    if (config === null)
      throw new ClusterduckError("INVALID_ARGUMENT", "An agent needs a configuration file");
    // A server's keeper needs none of it.
    const { runAgentService } = await import("./service.js");
    await runAgentService({ program: PROGRAM, file, config: config.agent, pidFile, logger });
  },
  runServer: {
    options: [
      new Option("--cluster <name>", "the server's cluster; default: the only one of the configuration file"),
      new Option("--name <name>", "finds the server again; default: the command's first word"),
      new Option("--ports <range>", "where it may listen; default: 7000-7099"),
      new Option(
        "--host <address>",
        "where others reach it; default: this host's address towards the coordinators",
      ),
      new Option("--user <name>", "run the server as this user"),
      new Option("--drain <time>", "how long its clients have to leave before it is stopped").default("10s"),
    ],
    run: async (words, { file, logger, options }) => {
      const { runServer } = await import("./servers/run-server.js");
      await runServer(words, { file, logger, options: options as unknown as RunServerOptions });
    },
  },
  addCommands: (context) => {
    addStatusCommand(context);
    addJoinCommand(context);
    addGenTlsCommand(context, { role: "agent", section: "agent", settings: ({ agent }) => agent });
  },
};
