import { nodeKey } from "../../common/model/node.js";
import { removeWithConfirmation } from "../input/confirm.js";

import { quoteAddresses, validityOption, createJoinToken } from "./access/join-tokens.js";
import { AGENT_LIST } from "../output/listings.js";
import { countOption } from "../input/options.js";
import { printList, printRemark, printResult } from "../output/print.js";
import { addDrainCommands } from "./agent-drain.js";
import type { DuckctlCommand } from "./command.js";
import { printNamed } from "./print-named.js";

/** `duckctl agents`: lists, adds, drains and removes agents. */
export function addAgentCommands(agents: DuckctlCommand): void {
  agents.listCommand("list agents").sessionAction(async (session) => {
    const result = await session.control.listAgents({}, session.call);
    printList(session, AGENT_LIST, result.agents);
  });

  agents
    .command("get")
    .argument("<agent>")
    .description("show one agent")
    .sessionAction(async (session, name: string) => {
      const result = await session.control.listAgents({}, session.call);
      printNamed(session, AGENT_LIST, result.agents, { kind: "agent", name });
    });

  addDrainCommands(agents);

  agents
    .command("add")
    .argument("[names]", "the agent's name, or a pattern in which * matches any characters", "*")
    .addOption(countOption("--uses <count>", "how many agents may join with the token", 1).default(1))
    .addOption(validityOption())
    .description("create a join token and print the command to run on the new host")
    .sessionAction(async (session, names: string, options: { uses: number; valid: number }) => {
      const created = await createJoinToken(
        session,
        { agents: { names, uses: options.uses } },
        options.valid,
      );
      const where = options.uses === 1 ? "the new host" : `each of ${options.uses} new hosts`;
      printRemark(session, `Run this as root on ${where} (valid until ${created.expiresAt}):`);
      const id = names.includes("*") ? "" : ` --id ${names}`;
      const command = `duck-agent join ${quoteAddresses(created.addresses)}${id} --token ${created.token}`;
      printResult(session, created, created.token, command);
    });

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
    .sessionAction(
      async (
        { control, call, io, format },
        id: string,
        options: { connected?: true; yes?: true; force?: true },
      ) => {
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
        printResult(
          { io, format },
          { removed: id, index, nodes: response.nodes.map(nodeKey) },
          id,
          `agent ${id} removed (index ${index})`,
        );
      },
    );
}
