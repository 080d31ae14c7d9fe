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
import type { CommandContext, DuckctlCommand } from "./command.js";

const RUNS_SHOWN = 50;

const TEST_RESULTS: Listing<typeof TriggerActionSchema> = {
  schema: TriggerActionSchema,
  none: "The trigger has no actions",
  name: (action) => action.does,
  columns: (io) => ({
    ACTION: (action) => action.does,
    OUTCOME: (action) => paintState(action.outcome, io),
    RESPONSE: (action) => action.error || (action.outputTail.split("\n", 1)[0] ?? ""),
  }),
};

export function addTriggerCommands(triggers: DuckctlCommand, context: CommandContext): void {
  triggers
    .listCommand("list triggers with the outcome of their last run")
    .argument("[cluster]")
    .sessionAction(async (session, cluster?: string) => {
      const response = await session.control.listTriggers({ cluster: cluster ?? "" }, session.call);
      printList(session, TRIGGER_LIST, response.triggers);
    });

  triggers
    .command("runs")
    .argument("[cluster]")
    .argument("[trigger]")
    .addOption(countOption("--limit <count>", "maximum number of runs", 1).default(RUNS_SHOWN))
    .description("list trigger runs with exit code and last output line, newest first")
    .sessionAction(
      async (session, cluster: string = "", trigger: string = "", { limit }: { limit: number }) => {
        const response = await session.control.listRuns({ cluster, trigger, limit }, session.call);
        printList(session, RUN_LIST, response.runs);
      },
    );

  triggers
    .command("run")
    .argument("<cluster>")
    .argument("<trigger>")
    .option("--dry-run", "only print the actions, their environment and the event")
    .description("run a trigger manually")
    .sessionAction(async (session, cluster: string, trigger: string, { dryRun }: { dryRun?: true }) => {
      const isDryRun = dryRun === true;
      const response = await session.control.runTrigger({ cluster, trigger, isDryRun }, session.call);
      printOne(session, RunTriggerResponseSchema, response, response.run || `${cluster}/${trigger}`, () =>
        isDryRun
          ? formatPlan(response)
          : `trigger ${cluster}/${trigger} started ${response.run === "" ? "on each of its hosts" : `as run ${response.run}`}; see duckctl triggers runs ${cluster} ${trigger}\n`,
      );
    });

  triggers
    .command("test")
    .argument("<trigger>", "its name, or CLUSTER/NAME")
    .description("send a trigger's notifications, marked as a test; runs no commands and records no run")
    .sessionAction(async (session, name: string) => {
      const found = await findTrigger(session, name);
      const { actions } = await session.control.runTrigger({ ...found, isTest: true }, session.call);
      printList(session, TEST_RESULTS, actions);
      if (actions.some(({ outcome }) => outcome === "failed")) context.exit(EXIT.degraded);
    });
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
