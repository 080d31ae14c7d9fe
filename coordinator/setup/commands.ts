import { InvalidArgumentError, Option } from "commander";
import type { Command } from "commander";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { readFileConfig } from "../../common/config/load.js";
import type { CommonFlags, DaemonCommands } from "../../common/daemon/command-line.js";
import { withJoinToken } from "../../common/daemon/join-token-options.js";
import type { TokenFlags } from "../../common/daemon/join-token-options.js";
import { ClusterduckError } from "../../common/errors.js";
import { isHostName } from "../../common/net/host-name.js";
import { readTierFile } from "../members/tier-file.js";
import { joinConfigured, parseRaftAddress } from "../offline/tier-commands.js";
import { isAgentOnly, readCustomConfig } from "./preflight.js";
import type * as Setup from "./set-up-host.js";

type JoinFlags = CommonFlags & TokenFlags & Setup.SetupFlags;

/** `init` and `join`: one command per coordinator host. */
export function addSetupCommands(context: DaemonCommands): void {
  const { program, withCommonFlags, io } = context;
  const init = program
    .command("init")
    .description(
      "set up the first coordinator: create the CA, certificates and configuration, start it with an agent, and print join commands for the other hosts",
    )
    .option("--id <id>", "ID of this coordinator and its agent", "c1")
    .addOption(
      new Option("--peers <ids>", "IDs of the other coordinators, separated by commas")
        .default(["c2", "c3"], "c2,c3")
        .argParser((text) => text.split(",").filter((id) => id !== "")),
    );
  for (const option of setupOptions("its only address")) init.addOption(option);
  init.action(async (flags: Setup.InitFlags) => (await loadSetup()).initHost(flags, context));

  const join = withJoinToken(withCommonFlags(program.command("join")), "duckctl coordinators add")
    .argument("<address...>", "Raft address (host:port) of an existing coordinator; one is enough")
    .description(
      "set up another coordinator with a join token, and start it with an agent; with a hand-written configuration, only join",
    );
  const options = setupOptions("the address that routes to the coordinator");
  for (const option of options) join.addOption(option.conflicts(["config", "pidFile", "logDir"]));
  join.action(async (addresses: readonly string[], flags: JoinFlags, command: Command) => {
    const isGiven = (name: string): boolean => command.getOptionValueSource(name) === "cli";
    const isSetup =
      options.some((option) => isGiven(option.attributeName())) ||
      !(isGiven("config") || (await isHandWritten(flags.config)));
    if (isSetup) await (await loadSetup()).joinHost(addresses.map(parseRaftAddress), flags, context);
    else await joinConfigured(addresses, flags, io);
  });
}

/** Loaded on demand: the certificate library is large, and most commands do not need it. */
function loadSetup(): Promise<typeof Setup> {
  return import("./set-up-host.js");
}

/** Whether the operator configured a coordinator in this file. Throws CONFLICT if the host is already set up. */
async function isHandWritten(file: string): Promise<boolean> {
  const text = await readCustomConfig(file);
  if (text === null || isAgentOnly(text)) return false;
  const { id, caKey, dataDir } = readFileConfig(file).coordinator;
  if (caKey === null || ((await readTierFile(dataDir))?.clusterId ?? "") === "") return true;
  throw new ClusterduckError("CONFLICT", `Cannot join: this host is already set up as coordinator "${id}"`, {
    hint: "Nothing was changed. Check it with: duckctl coordinators list",
  });
}

function setupOptions(defaultHost: string): readonly Option[] {
  const { grpc, http } = CONFIG_DEFAULTS.coordinator;
  const port = (flags: string, description: string, value: number, min = 1): Option =>
    new Option(flags, description).default(value).argParser((text) => {
      if (/^\d{1,5}$/.test(text) && Number(text) >= min && Number(text) <= 65_535) return Number(text);
      throw new InvalidArgumentError(`expected a port from ${min} to 65535`);
    });
  return [
    new Option(
      "--host <host>",
      `name or address that other hosts use to reach this one (default: ${defaultHost})`,
    ).argParser(parseHost),
    new Option(
      "--dir <directory>",
      "keep all files here instead of in /etc/clusterduck and /var/lib/clusterduck; needs no root",
    ),
    port("--port <port>", "gRPC port for agents and duckctl", grpc.port),
    port("--raft-port <port>", "port for the other coordinators", CONFIG_DEFAULTS.raft.address.port),
    port("--http-port <port>", "loopback port for the web UI and metrics; 0 picks a free one", http.port, 0),
    new Option("--no-agent", "do not set up an agent on this host"),
    new Option("--no-start", "write the files and print the remaining steps, but start nothing"),
  ];
}

function parseHost(text: string): string {
  const host = text.replace(/^\[(.*)\]$/, "$1").toLowerCase();
  if (isHostName(host) && !["0.0.0.0", "::"].includes(host) && !host.startsWith("*")) return host;
  throw new InvalidArgumentError("expected the name or IP address of this host, without a port");
}
