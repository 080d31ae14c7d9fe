/**
 * What a coordinator does not know yet after an election, a start or a stall. Without these warnings, the status would
 * present the previous leader's last decisions as current.
 */
import { formatCause } from "../../../../common/display/cause-text.js";
import { groupBy } from "../../../../common/group-by.js";
import { commaList, listAddresses } from "../../../../common/text/name-list.js";
import { counted } from "../../../../common/text/plural.js";
import type { NodeRecord } from "../../../state/model.js";
import type { ControlContext, Problem } from "../../context.js";

const LISTED_NAMES_MAX = 3;

/** Nodes of one cluster whose state is healthy, although that is not what their checks show. Grouped by cause. */
export function unconfirmedNodeProblems(
  nodes: readonly NodeRecord[],
  { knowledge }: ControlContext,
): Problem[] {
  const causeOf = (node: NodeRecord): string =>
    formatCause(knowledge.presentCauseOf(node) ?? "").replaceAll(node.addr, "its address");
  const groups = groupBy(nodes, (node) => {
    const doubt = knowledge.doubtOf(node);
    return doubt === "failing" ? `${doubt} ${causeOf(node)}` : doubt;
  });
  return [...groups].flatMap(([key, group]): Problem[] => {
    if (key === null) return [];
    const isFailing = key !== "unchecked";
    const [first] = group;
    const { cluster, addr } = first;
    const isOne = group.length === 1;
    const which = isOne ? "" : ` on ${counted(group.length, "node")} (${listAddresses(group)})`;
    const reason = knowledge.holdReasonOf(first);
    return [
      {
        severity: "warning",
        subject: isOne ? `node ${cluster}/${addr}` : `cluster ${cluster}`,
        message: isFailing
          ? `Health checks fail${which}: ${causeOf(first)}`
          : `Waiting for health check results${which}`,
        consequence: `The last state, healthy, still applies${reason === "" ? "" : `: ${reason}`}`,
        hint: `${isFailing ? "Fix that cause" : "Wait for the next check"}. For details: duckctl explain ${cluster} ${addr}`,
      },
    ];
  });
}

/** Coordinators and agents that count as present, but whose problems the leader cannot know. */
export function unreportedProblems({ log, tier, fleet, replica }: ControlContext): Problem[] {
  if (!log.leadership().isLeader) return [];
  const heard = new Set(fleet.sessions().map(({ id }) => id));
  const coordinators = tier
    .members()
    .filter(({ isSelf, state, observed }) => !isSelf && state !== "missing" && observed === undefined);
  const agents = [...replica.state.agents.values()].filter(
    ({ id, state }) => state === "connected" && !heard.has(id),
  );
  return Object.entries({ coordinators, agents })
    .filter(([, silent]) => silent.length > 0)
    .map(([subject, silent]) => ({
      severity: "warning",
      subject,
      message: `The leader is waiting for a report from ${commaList(
        silent.map(({ id }) => id),
        LISTED_NAMES_MAX,
      )}`,
      consequence: "Problems on those hosts are not shown yet",
      hint: "Wait a few seconds. If this lasts, read the log on those hosts",
    }));
}
