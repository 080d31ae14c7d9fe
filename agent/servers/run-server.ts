import { basename } from "node:path";
import { systemClock } from "../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { readFileConfig } from "../../common/config/load.js";
import type { FileConfig } from "../../common/config/model.js";
import type { AgentCommandConfig } from "../../common/config/schema/agent-commands.js";
import type { AgentConfig } from "../../common/config/schema/agent.js";
import type { PortRange } from "../../common/config/schema/values.js";
import { validateTags } from "../../common/config/schema/tags.js";
import { portRange } from "../../common/config/schema/values.js";
import type { PidFile } from "../../common/daemon/pid-file.js";
import { isRunning, warnIfInit } from "../../common/process/processes.js";
import { handleSignals } from "../../common/daemon/signals.js";
import { createServiceManager } from "../../common/daemon/systemd/systemd.js";
import { formatDuration, parseDuration } from "../../common/text/duration.js";
import { ClusterduckError, causedBy } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { tagsField } from "../../common/model/tags.js";
import { readStatus } from "../status.js";
import { sourceAddressFor } from "../../common/net/source-address.js";
import { SupervisedServer } from "./supervised-server.js";
import type { ServerStopResult } from "./supervised-server.js";
import { ServerNotes } from "./server-notes.js";

/** Options of `duck-agent run -- COMMAND`. */
type RunServerOptions = {
  readonly cluster?: string;
  readonly name?: string;
  readonly ports?: string;
  readonly host?: string;
  readonly user?: string;
  readonly tag?: readonly string[];
  readonly drain?: string;
  readonly stopTimeout?: string;
};

export type RunServerRequest = {
  /** The configuration file of the agent that registers the server. */
  readonly file: string;
  readonly options: RunServerOptions;
  readonly logger: Logger;
};

const DEFAULT_PORTS: PortRange = { first: 7_000, last: 7_099 };
const NAME_SUFFIX_MAX = 1_000;
const TIMEOUT_RANGE = { minMs: 0, maxMs: 86_400_000 };
/** Added to the drain and stop timeouts when systemd is told how long the stop may take. */
const STOP_MARGIN_MS = 15_000;
/** A listening server should be registered within this time. Otherwise a warning is logged. */
const JOINS_WITHIN_MS = 10_000;

/**
 * `duck-agent run -- COMMAND`: supervises a server, which is a node of its cluster while it runs. Stays in the
 * foreground, as service managers expect, until SIGTERM or SIGINT. A second signal skips the drain.
 * @throws ClusterduckError if the server cannot be started, or had to be killed.
 */
export async function runServer(argv: readonly string[], request: RunServerRequest): Promise<void> {
  const { options, logger } = request;
  const config = readFileConfig(request.file);
  const { stateDir } = config.agent;
  const command = commandOf(argv, config.agent);
  const configured = { ...CONFIG_DEFAULTS.server, ...command };
  const drainMs = readTimeout("--drain", options.drain) ?? configured.drainMs;
  const stopTimeoutMs = readTimeout("--stop-timeout", options.stopTimeout) ?? configured.stopTimeoutMs;
  const settingOf = (flag: string, key: string): string =>
    Object.hasOwn(config.agent.commands, argv[0] ?? "")
      ? `${flag} or agent.commands.${argv[0]}.${key}`
      : flag;
  const timeouts = {
    drain: { ms: drainMs, setting: settingOf("--drain", "drain") },
    stop: { ms: stopTimeoutMs, setting: settingOf("--stop-timeout", "stop_timeout") },
  };
  const cluster = options.cluster ?? onlyCluster(config);
  const tags = validateTags([...(command.tags ?? []), ...(options.tag ?? [])]);
  const notes = new ServerNotes(stateDir);
  notes.makeFolder();
  const { name, claim } = claimServerName(notes, {
    cluster,
    baseName: options.name ?? basename(argv[0] ?? ""),
    mayAddSuffix: options.name === undefined,
  });
  warnIfInit(logger);
  const stopping = new AbortController();
  const skipDrain = new AbortController();
  const manager = createServiceManager({ logger });
  const stop = (): void => {
    void manager.stopping(drainMs + stopTimeoutMs + STOP_MARGIN_MS);
    stopping.abort();
  };
  const stopListening = handleSignals({
    onStop: stop,
    // SIGHUP means that the terminal has closed.
    onReload: stop,
    exit: () => skipDrain.abort(),
  });
  let cancelJoinCheck = (): void => undefined;
  const warnUnlessJoined = async (addr: string): Promise<void> => {
    if (await isRegistered(stateDir, addr)) return;
    const hint = `Check that an agent is running with ${request.file}, and that the cluster exists in the coordinators' configuration`;
    logger.warn("server.not_joined", { addr, cluster, hint });
  };
  try {
    const server = await SupervisedServer.open({
      name,
      cluster,
      ...tagsField(tags),
      notes,
      logger,
      clock: systemClock,
      output: "inherit",
      timeouts: () => timeouts,
      host: options.host ?? (await sourceAddressFor(config.agent.coordinators[0] ?? "")),
      command: { ...command, user: options.user ?? command.user },
      ports: options.ports === undefined ? (command.ports ?? DEFAULT_PORTS) : readPorts(options.ports),
      isRegistered: (addr) => isRegistered(stateDir, addr),
      onServing: (addr) => {
        void manager.ready(`${addr} is running for cluster ${cluster}`);
        cancelJoinCheck();
        cancelJoinCheck = systemClock.after(JOINS_WITHIN_MS, () => void warnUnlessJoined(addr));
      },
    });
    let result: ServerStopResult;
    try {
      await server.run(stopping.signal);
    } finally {
      cancelJoinCheck();
      result = await server.stop(skipDrain.signal);
    }
    if (result === "killed")
      throw new ClusterduckError(
        "COMMAND_FAILED",
        `Server "${name}" was killed: it did not exit within ${formatDuration(stopTimeoutMs)} of SIGTERM`,
        { hint: `Raise ${timeouts.stop.setting} if the server needs more time` },
      );
  } finally {
    claim.remove();
    stopListening();
    manager.close();
  }
}

/** Expands the name of an entry in `agent.commands`. Any other command is used as given. */
function commandOf(argv: readonly string[], agent: AgentConfig): Omit<AgentCommandConfig, "timeoutMs"> {
  const [first = "", ...rest] = argv;
  const named = Object.hasOwn(agent.commands, first) ? agent.commands[first] : undefined;
  if (named !== undefined) return { ...named, command: [...named.command, ...rest] };
  return { command: argv, cwd: null, env: {}, user: null, ports: null };
}

function onlyCluster({ replicated }: FileConfig): string {
  const [cluster, ...others] = Object.keys(replicated.clusters);
  if (cluster !== undefined && others.length === 0) return cluster;
  const known =
    cluster === undefined ? "" : ` (the configuration file has ${[cluster, ...others].join(", ")})`;
  throw new ClusterduckError("INVALID_ARGUMENT", `Specify the server's cluster with --cluster NAME${known}`);
}

/** Locks a name, by which a later supervisor finds the server. A default name that is in use gets a number. */
export function claimServerName(
  notes: ServerNotes,
  {
    cluster,
    baseName,
    mayAddSuffix,
  }: { readonly cluster: string; readonly baseName: string; readonly mayAddSuffix: boolean },
): { readonly name: string; readonly claim: PidFile } {
  if (!/^[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}$/.test(baseName))
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `${JSON.stringify(baseName)} is not a valid server name; set --name using letters, digits, _ . and -`,
    );
  for (let number = 1; number <= (mayAddSuffix ? NAME_SUFFIX_MAX : 1); number++) {
    const name = number === 1 ? baseName : `${baseName}-${number}`;
    const known = notes.read(name);
    // Skip a running server of another cluster: overwriting its note would deregister and orphan it.
    if (known?.server != null && known.cluster !== cluster && isRunning(known.server)) continue;
    const claim = notes.claim(name);
    if (claim !== null) return { name, claim };
  }
  throw new ClusterduckError("ALREADY_RUNNING", `Server "${baseName}" is already running on this host`, {
    hint: "Use another --name, or stop that server; duck-agent status shows its cluster and address",
  });
}

function readTimeout(flag: string, text: string | undefined): number | undefined {
  try {
    return text === undefined ? undefined : parseDuration(text, TIMEOUT_RANGE);
  } catch (cause) {
    throw causedBy(cause, "INVALID_ARGUMENT", `${flag}`);
  }
}

function readPorts(text: string): PortRange {
  const { success, data } = portRange.safeParse(text);
  if (success) return data;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `--ports ${text} is not a port range; use for example 7000-7099`,
  );
}

/** Whether the agent lists the server as a node. False if the agent is unreachable, so a drain does not wait. */
async function isRegistered(stateDir: string, addr: string): Promise<boolean> {
  const status = await readStatus(stateDir).catch(() => null);
  return status?.servers?.some((server) => server.addr === addr && server.isRegistered) === true;
}
