import { resolve } from "node:path";
import { Option } from "commander";
import type { CommonFlags, DaemonCommands } from "../../common/daemon/command-line.js";
import { ClusterduckError } from "../../common/errors.js";
import { EXIT } from "../../common/exit-code.js";
import type { SetupRequest } from "./set-up.js";
import type { AgentModuleCommands, AgentServerSetup } from "../module.js";

/** `setup` and `pre-remove`. Their code is loaded on demand, because the running agent does not need it. */
export function addHostCommands(context: DaemonCommands, modules: readonly AgentModuleCommands[]): void {
  const { program, io, exit, withCommonFlags } = context;
  const servers = modules.flatMap((module) => module.setup ?? []);
  const options = servers.map(({ flags, description, parse }) =>
    new Option(flags, description).argParser(parse),
  );
  const setup = withCommonFlags(program.command("setup")).description(
    "prepare this host's Redis and HAProxy for clusterduck, after showing the changes",
  );
  for (const option of options) setup.addOption(option);
  setup
    .option("--haproxy <balancer>", "let the agent configure Debian's HAProxy as this load balancer")
    .option("--dry-run", "only show the changes")
    .option("-y, --yes", "do not ask for confirmation")
    .action(async (flags: CommonFlags & Omit<SetupRequest, "file" | "server">) => {
      const given = setup.opts<Record<string, AgentServerSetup>>();
      const [server] = options.flatMap((option) => given[option.attributeName()] ?? []);
      if (server === undefined && !flags.haproxy)
        throw new ClusterduckError(
          "INVALID_ARGUMENT",
          `Nothing to set up: add ${servers.map(({ usage }) => usage).join(", ")}, --haproxy BALANCER, or both`,
        );
      await (
        await import("./set-up.js")
      ).setUpHost({ ...flags, server, file: resolve(flags.config) }, context);
    });

  withCommonFlags(program.command("pre-remove"))
    .description(
      "before uninstalling: switch over from local Redis primaries, and list what stays on this host",
    )
    .action(async ({ config }: CommonFlags) => {
      if (!(await (await import("./leave.js")).prepareRemoval(config, io, modules))) exit(EXIT.degraded);
    });
}
