import { timestampMs } from "@bufbuild/protobuf/wkt";

import { ClusterduckError } from "../../../common/errors.js";
import { formatUtcTime } from "../../../common/text/time-format.js";
import { IncidentSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Incident } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { INCIDENT_LIST } from "../../output/listings.js";
import { stateLabel } from "../../output/paint.js";
import { printList, printOne } from "../../output/print.js";
import type { CliSession } from "../../client/session.js";
import type { DuckctlCommand } from "../command.js";
import { byId } from "../print-named.js";

export function addIncidentCommands(incidents: DuckctlCommand): void {
  incidents
    .listCommand("list incidents, newest first")
    .argument("[cluster]")
    .sessionAction(async (session, cluster?: string) => {
      const response = await session.control.listIncidents({ cluster: cluster ?? "" }, session.call);
      printList(session, INCIDENT_LIST, response.incidents);
    });

  incidents
    .command("show")
    .argument("[id]", "an ID from `incidents list` (default: the newest)")
    .description("show an incident and the notifications sent for it")
    .sessionAction(async (session, id?: string) => {
      const { incidents } = await session.control.listIncidents({}, session.call);
      printIncident(session, byId(incidents, id, { kind: "incident", none: "No incidents" }));
    });

  incidents
    .command("ack")
    .argument("[id]", "an ID from `incidents list` (default: the only open incident)")
    .durationOption("--for <duration>", "for this long, for example 2h (default: until it is resolved)")
    .description("acknowledge an incident, which stops its escalation")
    .sessionAction(async (session, id: string | undefined, options: { for?: number }) => {
      const request = { id: id ?? (await findOpenId(session)), forMs: options.for };
      const { incident } = await session.control.acknowledgeIncident(request, session.call);
      if (incident !== undefined) printIncident(session, incident);
    });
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
  printOne({ io, format }, IncidentSchema, incident, incident.id, () => formatIncident(incident, io.nowMs()));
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
