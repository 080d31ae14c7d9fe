import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Command } from "commander";

import { ClusterduckError } from "../../common/errors.js";
import { formatUtcTime } from "../../common/text/time-format.js";
import { IncidentSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { Incident } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { byId } from "../input/by-id.js";
import { INCIDENT_LIST } from "../output/listings.js";
import { durationOption } from "../input/options.js";
import { stateLabel } from "../output/paint.js";
import { printList, printOne } from "../output/print.js";
import type { CliSession } from "../client/session.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";

export function addIncidentCommands(incidents: Command, context: CommandContext): void {
  incidents
    .command("list")
    .alias("ls")
    .argument("[cluster]")
    .description("list incidents, newest first")
    .action((cluster: string | undefined, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const response = await session.control.listIncidents({ cluster: cluster ?? "" }, session.call);
        printList(session.io, session.format, INCIDENT_LIST, response.incidents);
      }),
    );

  incidents
    .command("show")
    .argument("[id]", "an ID from `incidents list` (default: the newest)")
    .description("show an incident and the notifications sent for it")
    .action((id: string | undefined, _options, command: Command) =>
      inSession(context, command, async (session) => printIncident(session, await findIncident(session, id))),
    );

  incidents
    .command("ack")
    .argument("[id]", "an ID from `incidents list` (default: the only open incident)")
    .addOption(
      durationOption("--for <duration>", "for this long, for example 2h (default: until it is resolved)"),
    )
    .description("acknowledge an incident, which stops its escalation")
    .action((id: string | undefined, options: { for?: number }, command: Command) =>
      inSession(context, command, async (session) => {
        const request = {
          id: id ?? (await findOpenId(session)),
          ...(options.for === undefined ? {} : { forMs: options.for }),
        };
        const { incident } = await session.control.acknowledgeIncident(request, session.call);
        if (incident !== undefined) printIncident(session, incident);
      }),
    );
}

async function findIncident({ control, call }: CliSession, id: string | undefined): Promise<Incident> {
  const { incidents } = await control.listIncidents({ cluster: "" }, call);
  return byId(incidents, id, { kind: "incident", none: "No incidents" });
}

async function findOpenId({ control, call }: CliSession): Promise<string> {
  const { incidents } = await control.listIncidents({ cluster: "" }, call);
  const [only, other] = incidents.filter(({ state }) => state !== "over");
  if (only !== undefined && other === undefined) return only.id;
  const message = only === undefined ? "No incident is open" : "Several incidents are open: give an ID";
  const code = only === undefined ? "NOT_FOUND" : "INVALID_ARGUMENT";
  throw new ClusterduckError(code, message, { hint: "duckctl incidents list" });
}

function printIncident({ io, format }: CliSession, incident: Incident): void {
  printOne(io, format, {
    schema: IncidentSchema,
    message: incident,
    name: incident.id,
    toText: () => formatIncident(incident, io.nowMs()),
  });
}

/** `news` lists the incident's notifications. The state "over" means resolved. */
function formatIncident(incident: Incident, nowMs: number): string {
  const { id, state, text, acknowledgedBy, acknowledgedUntil, news } = incident;
  const until =
    acknowledgedUntil === undefined ? "" : ` until ${formatUtcTime(timestampMs(acknowledgedUntil), nowMs)}`;
  return [
    `Incident ${id}, ${stateLabel(state)}: ${text}`,
    acknowledgedBy === "" ? "Not acknowledged." : `Acknowledged by ${acknowledgedBy}${until}.`,
    ...news.map(({ at, phase, triggers }) => {
      const time = at === undefined ? "" : formatUtcTime(timestampMs(at), nowMs);
      return `  ${time}  ${stateLabel(phase)}: ${triggers.length === 0 ? "no notification sent" : `notified ${triggers.join(", ")}`}`;
    }),
    "",
  ].join("\n");
}
