import { lagText } from "../../charts/measurement-cards.js";
import { Card, DangerBanner } from "../../components/card.js";
import { NodeBadge } from "../../components/node-badge.js";
import { naturalOrder } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import type { ClusterJson, FailoverJson, NodeJson } from "../../live/model.js";
import { nodesOf, status } from "../../live/store.js";
import { pathTo } from "../../route.js";
import { nodeTone } from "../../text/node-label.js";
import { REPLICATION_NODES_MAX } from "./replication-facts.js";
import type { ReplicationFacts } from "./replication-facts.js";
import { isFenced, topologyOf } from "./topology.js";
import type { Branch, ReplicationTree } from "./topology.js";

/** More replicas of one node are drawn as a grid, with one line to the whole group. */
const FAN_MAX = 4;

type ReplicationProps = {
  readonly cluster: ClusterJson;
  readonly replication: ReplicationFacts;
  readonly failovers: readonly FailoverJson[];
};

/** The replication diagram. It is a nested list, so that screen readers get the same structure. */
export function ReplicationCard({ cluster, replication, failovers }: ReplicationProps) {
  const members = nodesOf(cluster.name);
  if (members.length === 0 || members.length > REPLICATION_NODES_MAX) return null;
  const nodes = members
    .map(({ value }) => replication.refreshed(value))
    .sort((left, right) => naturalOrder.compare(left.addr, right.addr));
  // The status names a failover together with its new primary. The full list follows later.
  const recent = (status.value?.recentFailovers ?? []).filter((each) => each.cluster === cluster.name);
  const changes = [...recent, ...failovers];
  const topology = topologyOf(nodes, cluster.primary, changes);
  const { primary, secondPrimaries, orphans } = topology;
  const primarySince = changes.find(({ outcome, to }) => outcome === "done" && to === cluster.primary)?.ended;
  const context = { lagBytesOf: replication.lagBytesOf, primarySince: primarySince ?? null };
  const warning = warningOf(topology);
  return (
    <Card title="Replication" aside={<LinkLegend />} problem={replication.problem}>
      {warning !== "" && <DangerBanner>{warning}</DangerBanner>}
      <ul class="topology" aria-label="Replication diagram">
        {primary === null && (
          <li>
            <p class="server down stopped">
              <b>No primary</b>
            </p>
            <Branches branches={orphans} {...context} />
          </li>
        )}
        {[...(primary === null ? [] : [primary]), ...secondPrimaries].map((branch) => (
          <BranchItem key={branch.node.addr} branch={branch} {...context} />
        ))}
      </ul>
    </Card>
  );
}

function warningOf({ primary, secondPrimaries }: ReplicationTree<NodeJson>): string {
  const running = [
    ...(primary === null || primary.node.state === "down" ? [] : [primary]),
    ...secondPrimaries,
  ];
  if (running.length > 1)
    return `${running.length === 2 ? "Two" : running.length} primaries: each may accept writes that the others lack.`;
  if (primary === null) return "No primary: the cluster cannot accept writes.";
  return primary.node.state === "down" ? `No working primary: ${primary.node.addr} is down.` : "";
}

type Context = Pick<ReplicationFacts, "lagBytesOf"> & { readonly primarySince: string | null };

function Branches({ branches, ...context }: Context & { readonly branches: readonly Branch<NodeJson>[] }) {
  if (branches.length === 0) return null;
  const isGroup = branches.length > FAN_MAX;
  // A long list begins with the nodes that need attention.
  const ordered = isGroup
    ? branches.toSorted((left, right) => Number(left.isLinked) - Number(right.isLinked))
    : branches;
  return (
    <ul class={isGroup ? "group" : "fan"}>
      {ordered.map((branch) => (
        <BranchItem key={branch.node.addr} branch={branch} {...context} />
      ))}
    </ul>
  );
}

function BranchItem({ branch, ...context }: Context & { readonly branch: Branch<NodeJson> }) {
  const { node, position, isLinked, children } = branch;
  const isWorking = node.state !== "down" && (isLinked || position === "primary");
  const ownTone = nodeTone(node);
  const tone =
    position === "second primary" ? "down" : ownTone === "healthy" && !isWorking ? "degraded" : ownTone;
  const details = [...placeOf(node), ...linkDetails(branch, context)];
  return (
    <li class={isLinked ? "linked" : undefined}>
      <div class={`server ${tone}${isWorking ? "" : " stopped"}${position === "primary" ? " root" : ""}`}>
        <p>
          <a href={pathTo(node)}>{node.addr}</a> <b>{position}</b>
        </p>
        <p class="quiet">
          {ownTone !== "healthy" && <NodeBadge node={node} />} {details.join(", ")}
          {position === "primary" && context.primarySince !== null && (
            <>
              {details.length > 0 && ", "}since <ClockTime at={context.primarySince} />
            </>
          )}
        </p>
      </div>
      <Branches branches={children} {...context} />
    </li>
  );
}

function placeOf({ agent }: NodeJson): readonly string[] {
  const { zone = "", state } = status.value?.agents.find(({ id }) => id === agent) ?? {};
  return [state === "lost" ? `${agent} (lost)` : agent, zone && `zone ${zone}`].filter((part) => part !== "");
}

function linkDetails(
  { node, position, isLinked }: Branch<NodeJson>,
  { lagBytesOf }: Context,
): readonly string[] {
  if (position === "primary") return isFenced(node) ? ["fenced"] : [];
  if (position === "not joined" && node.roleNote !== "") return [node.roleNote];
  if (position !== "replica") return [];
  if (!isLinked) return [(node.state !== "down" && node.roleNote) || "not replicating"];
  const bytes = lagBytesOf(node.addr);
  return [bytes === null ? "lag unknown" : `lag ${lagText(bytes)}`];
}

function LinkLegend() {
  return (
    <ul class="legend" aria-label="Legend of the replication diagram">
      <li>
        <i class="link linked" /> replicating
      </li>
      <li>
        <i class="link" /> not replicating
      </li>
    </ul>
  );
}
