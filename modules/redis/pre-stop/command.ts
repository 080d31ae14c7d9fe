import { readRunningSettings } from "../../../common/config/files/last-good-file.js";
import type { CommonFlags, DaemonCommands } from "../../../common/daemon/command-line.js";
import { ClusterduckError } from "../../../common/errors.js";
import { callAgent } from "../../../agent/status.js";
import type { AgentRouteReply } from "../../../agent/status.js";
import { PRE_STOP_TIMEOUT, parsePreStopQuery } from "./query.js";

type PreStopFlags = CommonFlags & {
  readonly cluster?: string;
  readonly pid?: string;
  readonly timeout?: string;
  readonly stateDir?: string;
};

/** The agent enforces the timeout, because it can name the cause. The command waits this much longer for its reply. */
const REPLY_MARGIN_MS = 3_000;

/** `duck-agent pre-stop`: turns a planned stop of a Redis primary into a switchover. */
export function addPreStopCommand({ program, io, withCommonFlags }: DaemonCommands): void {
  withCommonFlags(program.command("pre-stop"))
    .description("switch over if the local Redis server is the primary; for ExecStop and preStop")
    .argument("[server]", "port or address of the server, if this host has several")
    .option("--cluster <name>", "select the server by its cluster")
    .option("--pid <pid>", "select the server by its process ID (${MAINPID} in systemd's ExecStop)")
    .option(
      "--timeout <time>",
      `time to wait for a leader and the switchover (default: ${PRE_STOP_TIMEOUT}, but not for coordinators that are down)`,
    )
    .option(
      "--state-dir <directory>",
      "the agent's state directory, instead of reading it from the configuration file",
    )
    .action(async (server: string | undefined, { cluster, pid, timeout, stateDir, config }: PreStopFlags) => {
      // systemd also runs ExecStop after the main process has exited.
      if (pid === "") return io.out("The server is not running; no switchover is needed\n");
      const dir =
        stateDir ?? readRunningSettings(config, ({ agent }) => agent.stateDir).config.agent.stateDir;
      io.out(`${await requestPreStop(dir, { server, cluster, pid, timeout })}\n`);
    });
}

/** Sends `POST /pre-stop` to the running agent, and returns its message. @throws ClusterduckError */
export async function requestPreStop(
  stateDir: string,
  parameters: Readonly<Record<string, string | undefined>>,
): Promise<string> {
  const query = new URLSearchParams();
  for (const [key, value] of Object.entries(parameters)) if (value !== undefined) query.set(key, value);
  const timeoutMs = parsePreStopQuery(query).timeoutMs + REPLY_MARGIN_MS;
  const call = { method: "POST", path: `/pre-stop?${query.toString()}`, timeoutMs };
  const { message, code, hint } = (await callAgent(stateDir, call)) as Partial<AgentRouteReply>;
  if (message === undefined)
    throw new ClusterduckError("VERSION_UNSUPPORTED", "The running agent is too old for pre-stop", {
      hint: "Restart the agent, so that it runs this version",
    });
  if (code !== undefined) throw new ClusterduckError(code, message, { hint });
  return message;
}
