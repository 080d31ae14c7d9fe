import { groupBy } from "../../../../common/group-by.js";
import { andList } from "../../../../common/text/name-list.js";
import { counted } from "../../../../common/text/plural.js";
import { Figure } from "../../components/card.js";
import { nodes, status } from "../../live/store.js";
import { pagePath } from "../../router.js";
import { leaderNote } from "../../text/coordinator-status.js";
import { nodeLabel } from "../../text/node-label.js";

/** The headline numbers of the installation. */
export function Figures() {
  if (status.value === null) return null;
  const { balancers, agents, coordinators } = status.value;
  const proxies = balancers.flatMap(({ name, proxies: all }) => all.map(({ state }) => ({ name, state })));
  const behind = proxies.filter(({ state }) => state !== "converged").map(({ name }) => name);
  const lost = agents.filter(({ state }) => state === "lost").map(({ id }) => id);
  const available = coordinators.filter(({ state }) => state === "answers").length;
  const inSyncNote =
    proxies.length === 0 ? "no proxies" : `${counted(proxies.length, "proxy", "proxies")} up to date`;
  return (
    <div class="figures">
      <NodesFigure />
      <Figure
        label="Load balancers in sync"
        href={pagePath("balancers")}
        value={`${proxies.length - behind.length} / ${proxies.length}`}
        note={behind.length === 0 ? inSyncNote : `${andList([...new Set(behind)], 2)} not in sync`}
      />
      <Figure
        label="Agents connected"
        href={pagePath("agents")}
        value={`${agents.length - lost.length} / ${agents.length}`}
        note={lost.length > 0 ? `${andList(lost, 2)} lost` : agents.length === 0 ? "no agents" : "none lost"}
      />
      <Figure
        label="Coordinators"
        href={pagePath("coordinators")}
        value={`${available} / ${coordinators.length}`}
        note={leaderNote(status.value)}
      />
    </div>
  );
}

function NodesFigure() {
  const all = [...nodes.value.values()];
  const labels = all.map(({ value }) => nodeLabel(value)).filter((label) => label !== "healthy");
  const notes = [...groupBy(labels, (label) => label)].map(
    ([label, { length }]) => `${length} ${LABELS[label] ?? label}`,
  );
  return (
    <Figure
      label="Nodes healthy"
      href={pagePath("clusters")}
      value={`${all.length - labels.length} / ${all.length}`}
      note={notes.length === 0 ? "none down" : notes.join(", ")}
    />
  );
}

/** Overrides as they read after a number. */
const LABELS: Readonly<Record<string, string>> = { maintenance: "in maintenance", drain: "drained" };
