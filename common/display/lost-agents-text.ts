import type { AgentList, LostAgentsReport } from "../model/lost-agents.js";
import { andList } from "../text/name-list.js";
import type { NoticeText } from "./incident-text.js";

const CONSEQUENCE =
  "Without its agent, a host gets no load balancer updates, and its Redis primary may not fail over automatically.";

/** Describes lost agents. It has no relative time, so it stays true while an alert is open. */
export function lostAgentsText({ lost, returned, dismissed, phase }: LostAgentsReport): NoticeText {
  const facts = [
    { ...returned, state: "connected again" },
    { ...dismissed, state: "removed or in maintenance" },
    { ...lost, state: phase === "improved" ? "still disconnected" : "disconnected" },
  ].filter(({ count }) => count > 0);
  const titles = facts.map(
    (each) => `${each.count === 1 ? subjectOf(each) : `${each.count} agents are`} ${each.state}`,
  );
  const sentences = facts.map((each) => `${subjectOf(each)} ${each.state}.`);
  return {
    title: titles.join(". "),
    text: [...sentences, ...(phase === "lost" ? [CONSEQUENCE] : [])].join(" "),
  };
}

function subjectOf({ names, count }: AgentList): string {
  const list = andList(count > names.length ? [...names, `${count - names.length} more`] : names, Infinity);
  return count === 1 ? `Agent ${list} is` : `Agents ${list} are`;
}
