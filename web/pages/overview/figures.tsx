import { andList } from "../../../common/text/name-list.js";
import { counted } from "../../../common/text/plural.js";
import { Figure } from "../../components/card.js";
import { nodes, status } from "../../live/store.js";
import { pagePath } from "../../router.js";
import { leaderNote } from "../../text/coordinator-status.js";
import { countsOf } from "../../text/counts.js";

/** The headline numbers of the installation. */
export function Figures() {
  if (status.value === null) return null;
  const { balancers, agents, coordinators, clusters } = status.value;
  const proxies = balancers.flatMap(({ name, proxies: all }) => all.map(({ state }) => ({ name, state })));
  const behind = proxies.filter(({ state }) => state !== "converged").map(({ name }) => name);
  const lost = agents.filter(({ state }) => state === "lost").map(({ id }) => id);
  const available = coordinators.filter(({ state }) => state === "answers").length;
  const inSyncNote =
    proxies.length === 0 ? "no proxies" : `${counted(proxies.length, "proxy", "proxies")} up to date`;
  return (
    <div class="figures">
      <NodesFigure down={clusters.reduce((sum, { down }) => sum + down, 0)} />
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

function NodesFigure({ down }: { readonly down: number }) {
  const { healthy, nodes: total, setAside } = countsOf([...nodes.value.values()]);
  const note = [
    down === 0 ? "none down" : `${down} down`,
    ...(setAside === 0 ? [] : [`${setAside} more set aside`]),
  ];
  return (
    <Figure
      label="Nodes healthy"
      href={pagePath("clusters")}
      value={`${healthy} / ${total}`}
      note={note.join(", ")}
    />
  );
}
