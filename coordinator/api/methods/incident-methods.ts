/** The control methods that list and acknowledge incidents. */
import { ClusterduckError } from "../../../common/errors.js";
import type { CallContext } from "../../../common/grpc/service.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { requireFeature, requesterOf, proposeOnce } from "../rpc/propose.js";
import { requireCluster } from "../rpc/arguments.js";
import { incidentView } from "../views/incident.js";

/** An acknowledgement that lasts longer than this has probably been forgotten. */
const ACKNOWLEDGE_MAX_MS = 30 * 86_400_000;

export function incidentMethods(
  context: ControlContext,
): ControlHandlers<"listIncidents" | "acknowledgeIncident"> {
  const { replica, clock } = context;
  const responseFor = (id: string, { who }: CallContext) => {
    const record = replica.state.incidents.get(id);
    const incident = record === undefined ? null : incidentView(replica.state, record, clock.wallMs(), who);
    return incident === null ? {} : { incident };
  };
  return {
    listIncidents: async (request, { who }) => {
      const { cluster } = request;
      if (cluster !== "") requireCluster(replica.state, cluster);
      const matching = [...replica.state.incidents.values()].filter(
        ({ clusters }) => cluster === "" || clusters.some(({ name }) => name === cluster),
      );
      const nowMs = clock.wallMs();
      return {
        incidents: matching.reverse().flatMap((each) => incidentView(replica.state, each, nowMs, who) ?? []),
      };
    },

    acknowledgeIncident: async (request, call) => {
      const requester = requesterOf(request, call);
      const { id, forMs } = request;
      if (forMs !== undefined && !(forMs > 0 && forMs <= ACKNOWLEDGE_MAX_MS)) {
        const message = `Cannot acknowledge an incident for ${forMs} ms: expected up to 30 days`;
        throw new ClusterduckError("INVALID_ARGUMENT", message);
      }
      await requireFeature(context, "incidents", "incidents");
      const untilMs = forMs === undefined ? null : Math.round(clock.wallMs() + forMs);
      return proposeOnce(context, requester, { type: "acknowledgeIncident", id, untilMs }, () =>
        responseFor(id, call),
      );
    },
  };
}
