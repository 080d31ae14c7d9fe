import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Grant } from "../../../common/auth/roles.js";
import { callerName, incidentText } from "../../../common/display/incident-text.js";
import type { IncidentSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { affectedClusters, isAffected, isTransient } from "../../state/triggers/incidents.js";
import type { StateView } from "../../state/model.js";
import type { IncidentRecord } from "../../state/triggers/model.js";
import { isInSwitchoverGap } from "../status/switchover-gap.js";
import { optionalTime } from "../../../common/wire/values.js";

/** An incident, limited to the caller's clusters; null if none is affected. The wire state "over" means closed. */
export function incidentView(
  state: StateView,
  record: IncidentRecord,
  nowMs: number,
  grant: Pick<Grant, "clusters">,
): MessageInitShape<typeof IncidentSchema> | null {
  const isVisible = ({ name }: { readonly name: string }): boolean => grant.clusters?.includes(name) ?? true;
  const [first, ...others] = record.clusters.filter(isVisible);
  // A transient one would be listed as recovered, and then vanish from the history.
  if (first === undefined || isTransient(state, record)) return null;
  const clusters = [first, ...others] as const;
  const { id, openedAtMs, wellSinceMs, closedAtMs, acknowledged, news } = record;
  const summary = { id, sinceMs: openedAtMs, untilMs: wellSinceMs, clusters, acknowledged };
  // The record holds the incident at its worst. While it is open (`wellSinceMs` is null), describe it as it is now.
  const current = (wellSinceMs === null ? affectedClusters(state, record).filter(isVisible) : []).map(
    (each) =>
      each.lacksPrimary && isInSwitchoverGap(state, each.name, nowMs)
        ? { ...each, lacksPrimary: false }
        : each,
  );
  const [affected, ...more] = current.filter(isAffected);
  // A switchover alone has opened it. The state machine discards it at the next health check.
  if (current.length > 0 && affected === undefined && news.length === 0) return null;
  const { title, text } = incidentText(
    affected === undefined
      ? { ...summary, phase: "over" }
      : { ...summary, phase: "opened", clusters: [affected, ...more] },
    nowMs,
  );
  const isAcknowledged = acknowledged !== null && (acknowledged.untilMs ?? Infinity) > nowMs;
  return {
    id,
    clusters: clusters.map(({ name }) => name),
    state: closedAtMs !== null ? "over" : wellSinceMs !== null ? "settling" : "open",
    began: timestampFromMs(openedAtMs),
    ended: optionalTime(wellSinceMs),
    // A recovered incident is named by what went wrong, not by its resolution.
    title: affected === undefined ? incidentText({ ...summary, phase: "opened" }, nowMs).title : title,
    text,
    acknowledgedBy: isAcknowledged ? callerName(acknowledged.by) : "",
    acknowledgedUntil: optionalTime(isAcknowledged ? acknowledged.untilMs : null),
    news: news.map(({ atMs, phase, triggers }) => ({
      at: timestampFromMs(atMs),
      phase,
      triggers: [...triggers],
    })),
  };
}
