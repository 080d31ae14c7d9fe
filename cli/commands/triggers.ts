import type { Command } from "commander";

import { ClusterduckError } from "../../common/errors.js";
import { EXIT } from "../../common/exit-code.js";
import { RunTriggerResponseSchema, TriggerActionSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { RunTriggerResponse } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { RUN_LIST, TRIGGER_LIST } from "../output/listings.js";
import { countOption } from "../input/options.js";
import { paintState } from "../output/paint.js";
import { printList, printOne } from "../output/print.js";
import type { Listing } from "../output/print.js";
import type { CliSession } from "../client/session.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";

const RUNS_SHOWN = 50;

const TEST_RESULTS: Listing<typeof TriggerActionSchema> = {
  schema: TriggerActionSchema,
  none: "The trigger has no actions",
  name: (action) => action.does,
  columns: (io) => [
    { header: "ACTION", value: (action) => action.does },
    { header: "OUTCOME", value: (action) => paintState(action.outcome, io) },
    { header: "RESPONSE", value: (action) => action.error || (action.outputTail.split("\n", 1)[0] ?? "") },
  ],
};

export function addTriggerCommands(triggers: Command, context: CommandContext): void {
  triggers
    .command("list")
    .alias("ls")
    .argument("[cluster]")
    .description("list triggers with the outcome of their last run")
    .action((cluster: string | undefined, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const response = await session.control.listTriggers({ cluster: cluster ?? "" }, session.call);
        printList(session.io, session.format, TRIGGER_LIST, response.triggers);
      }),
    );

  triggers
    .command("runs")
    .argument("[cluster]")
    .argument("[trigger]")
    .addOption(countOption("--limit <count>", "maximum number of runs", 1).default(RUNS_SHOWN))
    .description("list trigger runs with exit code and last output line, newest first")
    .action(
      (
        cluster: string | undefined,
        trigger: string | undefined,
        options: { limit: number },
        command: Command,
      ) =>
        inSession(context, command, async (session) => {
          const request = { cluster: cluster ?? "", trigger: trigger ?? "", limit: options.limit };
          const response = await session.control.listRuns(request, session.call);
          printList(session.io, session.format, RUN_LIST, response.runs);
        }),
    );

  triggers
    .command("run")
    .argument("<cluster>")
    .argument("<trigger>")
    .option("--dry-run", "only print the actions, their environment and the event")
    .description("run a trigger manually")
    .action((cluster: string, trigger: string, { dryRun }: { dryRun?: true }, command: Command) =>
      inSession(context, command, async (session) => {
        const isDryRun = dryRun === true;
        const response = await session.control.runTrigger({ cluster, trigger, isDryRun }, session.call);
        printOne(session.io, session.format, {
          schema: RunTriggerResponseSchema,
          message: response,
          name: response.run || `${cluster}/${trigger}`,
          toText: () =>
            isDryRun
              ? formatPlan(response)
              : `trigger ${cluster}/${trigger} started ${response.run === "" ? "on each of its hosts" : `as run ${response.run}`}; see duckctl triggers runs ${cluster} ${trigger}\n`,
        });
      }),
    );

  triggers
    .command("test")
    .argument("<trigger>", "its name, or CLUSTER/NAME")
    .description("send a trigger's notifications, marked as a test; runs no commands")
    .action((name: string, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const found = await findTrigger(session, name);
        const { actions } = await session.control.runTrigger({ ...found, isTest: true }, session.call);
        printList(session.io, session.format, TEST_RESULTS, actions);
        if (actions.some(({ outcome }) => outcome === "failed")) context.exit(EXIT.degraded);
      }),
    );
}

function formatPlan({ actions, event }: RunTriggerResponse): string {
  const planned = actions.map(({ does, env }) =>
    [does, ...Object.entries(env).map(([name, value]) => `  ${name}=${value}`)].join("\n"),
  );
  return `${planned.join("\n")}\n\nEvent passed to commands and webhooks:\n${event}`;
}

/** @throws ClusterduckError NOT_FOUND, or INVALID_ARGUMENT if several clusters have a trigger of that name. */
async function findTrigger(
  session: CliSession,
  name: string,
): Promise<{ readonly cluster: string; readonly trigger: string }> {
  const { triggers } = await session.control.listTriggers({}, session.call);
  const found = triggers.filter(({ cluster, id }) => id === name || `${cluster}/${id}` === name);
  const [only] = found;
  if (only === undefined) {
    throw new ClusterduckError("NOT_FOUND", `No trigger ${JSON.stringify(name)} in any cluster`, {
      hint: "duckctl triggers list",
    });
  }
  if (found.length === 1) return { cluster: only.cluster, trigger: only.id };
  const names = found.map(({ cluster, id }) => `${cluster}/${id}`).join(" or ");
  throw new ClusterduckError("INVALID_ARGUMENT", `Several clusters have a trigger "${name}": use ${names}`);
}
