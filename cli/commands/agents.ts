import type { Command } from "commander";

import { removeWithConfirmation } from "../input/confirm-removal.js";
import { quoteAddresses, validityOption } from "./join-tokens.js";
import { AGENT_LIST } from "../output/listings.js";
import { countOption } from "../input/options.js";
import { formatTimestamp, printData, printList } from "../output/print.js";
import { addDrainCommands } from "./agent-drain.js";
import { inSession } from "./command.js";
import { printNamed } from "./print-named.js";
import type { CommandContext } from "./command.js";

/** `duckctl agents`: lists, adds, drains and removes agents. */
export function addAgentCommands(agents: Command, context: CommandContext): void {
  agents
    .command("list")
    .alias("ls")
    .description("list agents")
    .action((_options, command: Command) =>
      inSession(context, command, async (session) => {
        const result = await session.control.listAgents({}, session.call);
        printList(session.io, session.format, AGENT_LIST, result.agents);
      }),
    );

  agents
    .command("get")
    .argument("<agent>")
    .description("show one agent")
    .action((name: string, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const result = await session.control.listAgents({}, session.call);
        printNamed(session, AGENT_LIST, result.agents, { kind: "agent", name });
      }),
    );

  addDrainCommands(agents, context);

  agents
    .command("add")
    .argument("[names]", "the agent's name, or a pattern in which * matches any characters", "*")
    .addOption(countOption("--uses <count>", "how many agents may join with the token", 1).default(1))
    .addOption(validityOption())
    .description("create a join token and print the command to run on the new host")
    .action((names: string, options: { uses: number; valid: number }, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        const request = { agents: { names, uses: options.uses }, validMs: options.valid };
        const { tokenId, token, addresses, expiresAt } = await control.createJoinToken(request, call);
        const created = { id: tokenId, token, addresses, expiresAt: formatTimestamp(expiresAt) };
        if (format === "json" || format === "yaml") {
          printData(io, format, created);
          return;
        }
        if (format === "name") {
          io.out(`${created.token}\n`);
          return;
        }
        const where = options.uses === 1 ? "the new host" : `each of ${options.uses} new hosts`;
        io.err(`Run this as root on ${where} (valid until ${created.expiresAt}):\n`);
        const id = names.includes("*") ? "" : ` --id ${names}`;
        io.out(`duck-agent join ${quoteAddresses(created.addresses)}${id} --token ${created.token}\n`);
      }),
    );

  agents
    .command("remove")
    .alias("rm")
    .argument("<agent>")
    .option(
      "--connected",
      "also remove a connected agent that joined with a token, and revoke its certificate",
    )
    .option("-y, --yes", "do not ask before switching over from a Redis primary on its host")
    .option("--force", "remove it even if no replica can take over from such a primary")
    .description("remove a disconnected agent and the nodes that it declared")
    .action((id: string, options: { connected?: true; yes?: true; force?: true }, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        const request = { id, isConnectedToo: options.connected === true, isForced: options.force === true };
        const response = await removeWithConfirmation(
          io,
          { subject: `agent ${id}`, isAgreed: options.yes === true },
          (needsConfirmation) => control.removeAgent({ ...request, needsConfirmation }, call),
        );
        if (request.isConnectedToo && response.switchovers.length > 0)
          io.err(
            `Stop agent ${id} on its host. Otherwise it will block writes whenever its local Redis server is a primary\n`,
          );
        const index = Number(response.index);
        if (format === "json" || format === "yaml") printData(io, format, { removed: id, index });
        else io.out(format === "name" ? `${id}\n` : `agent ${id} removed (index ${index})\n`);
      }),
    );
}
