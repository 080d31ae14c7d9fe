/** The cards with a node's current facts. */
import { formatRole } from "../../../../common/display/role-text.js";
import { Warnings } from "../../components/badge.js";
import { Card } from "../../components/card.js";
import { FactList, ValueList } from "../../components/facts.js";
import type { ExplainJson, NodeJson } from "../../live/model.js";
import { session } from "../../live/store.js";
import { pagePath } from "../../router.js";
import { nodeTrafficText } from "./text.js";

const SOURCES: Readonly<Record<string, string>> = {
  file: "Configuration",
  api: "duckctl, the API or the web UI",
  agent: "Its agent",
};

type StatusProps = { readonly node: NodeJson; readonly explanation: ExplainJson | null };

export function Status({ node, explanation }: StatusProps) {
  const { cluster, addr, rotationReason, overlayReason, agent, source } = node;
  // These two change without an event.
  const { warnings, reads: polledReads } = explanation?.node ?? node;
  const { lateProxies = [], hold = "" } = explanation ?? {};
  const reads = node.reads && (polledReads || node.reads);
  const traffic = nodeTrafficText({ ...node, reads }, lateProxies);
  const hasReason = rotationReason !== "" && node.routedRole !== "replica";
  return (
    <Card
      title="Status"
      aside={<a href={pagePath("events", { cluster, filter: addr })}>Events of this node</a>}
    >
      <FactList
        facts={[
          ["Traffic", hasReason ? `${traffic}: ${rotationReason}` : traffic],
          ["Client requests", node.requestFailures?.summary ?? ""],
          ["Standby reason", hasReason ? "" : rotationReason],
          ["Override reason", rotationReason === overlayReason ? "" : overlayReason],
          ["State change delayed", hold],
          ["Role", formatRole(node)],
          ["Agent", agent === "" ? "None" : <a href={pagePath("agents", { filter: agent })}>{agent}</a>],
          ["Added by", SOURCES[source] ?? source],
        ]}
      />
      <Warnings warnings={warnings} />
    </Card>
  );
}

/** The attributes and tags that the operator has set, and the facts that checks have collected. */
export function Properties({ attributes, tags, facts }: Pick<NodeJson, "attributes" | "tags" | "facts">) {
  const isGuest = session.value.role === "guest";
  return (
    <div class="cards node-properties">
      <Card title="Attributes">
        <Values values={attributes ?? {}} empty={isGuest ? "Sign in to see attributes." : "No attributes."} />
      </Card>
      {tags.length > 0 && (
        <Card title="Tags">
          <ul>
            {tags.map((tag) => (
              <li key={tag}>{tag}</li>
            ))}
          </ul>
        </Card>
      )}
      <Card title="Facts from checks">
        <Values values={facts} empty="The checks have collected no facts." />
      </Card>
    </div>
  );
}

function Values({ values, empty }: { readonly values: object; readonly empty: string }) {
  const entries = Object.entries(values).sort(([left], [right]) => left.localeCompare(right));
  return entries.length === 0 ? <p class="empty">{empty}</p> : <ValueList entries={entries} />;
}
