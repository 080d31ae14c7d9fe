import { commaList } from "../../../../common/text/name-list.js";
import { counted } from "../../../../common/text/plural.js";
import { Card, Figure } from "../../components/card.js";
import { CliCommand } from "../../components/cli-command.js";
import { SelectFilter, TextFilter } from "../../components/filters.js";
import { Problems } from "../../components/problems.js";
import { naturalOrder } from "../../components/table.js";
import { Page } from "../../layout/page.js";
import type { AgentJson } from "../../live/model.js";
import { status } from "../../live/store.js";
import { useApi } from "../../live/use-api.js";
import { queryParameter } from "../../router.js";
import { AGENT_STATES, hasState, matchesText, withMeasurements } from "./agent-list.js";
import { AgentTable } from "./agent-table.js";
import { Drains } from "./drains.js";

/** How often overload and open connections are loaded: during a drain, and otherwise. */
const DRAINING_REFRESH_MS = 2_000;
const REFRESH_MS = 15_000;

/** The agents, their problems, and the progress of host drains. */
export function AgentsPage() {
  const { agents: streamed = [], problems = [], leaderId = "" } = status.value ?? {};
  const agentProblems = problems.filter(({ subject }) => subject.startsWith("agent "));
  const { data, problem } = useApi<readonly AgentJson[]>(
    leaderId === "" ? null : "agents?consistency=leader",
    {
      on: [agentProblems.length],
      everyMs: streamed.some(({ drain }) => drain?.isEmpty === false) ? DRAINING_REFRESH_MS : REFRESH_MS,
    },
  );
  const agents = withMeasurements(streamed, problem === "" ? (data ?? []) : []);
  const count = (state: string): number => agents.filter((agent) => hasState(agent, state)).length;
  const matches = agents
    .filter(
      (agent) => hasState(agent, queryParameter("state")) && matchesText(agent, queryParameter("filter")),
    )
    .sort(
      (left, right) =>
        Number(right.state === "lost") - Number(left.state === "lost") ||
        naturalOrder.compare(left.id, right.id),
    );
  const versions = [...new Set(agents.map(({ version }) => version))].sort(naturalOrder.compare);
  return (
    <Page
      title="Agents"
      summary={
        agents.length === 0
          ? "No agents."
          : `${count("connected")} of ${counted(agents.length, "agent")} connected.`
      }
    >
      {agents.length > 0 && (
        <div class="figures">
          <Figure
            label="Connected"
            value={`${count("connected")} / ${agents.length}`}
            note={`${count("lost") || "none"} lost`}
          />
          <Figure
            label="Hosts drained"
            value={agents.filter(({ drain }) => drain?.isEmpty === true).length}
            note={`${agents.filter(({ drain }) => drain?.isEmpty === false).length || "none"} in progress`}
          />
          <Figure
            label="Overloaded"
            value={count("overloaded")}
            note={count("overloaded") === 0 ? "normal check timeouts" : "check timeouts extended"}
          />
          <Figure label="Versions" value={versions.length} note={commaList(versions, 2)} />
        </div>
      )}
      <Problems problems={agentProblems} />
      <Drains agents={matches} />
      <Card
        title="All agents"
        problem={problem}
        aside={
          <>
            <SelectFilter parameter="state" label="State" options={AGENT_STATES} />
            <TextFilter parameter="filter" label="Filter agents" />
          </>
        }
      >
        <AgentTable
          agents={matches}
          empty={
            agents.length === 0 ? "No agents: the coordinators run all health checks." : "No matching agents."
          }
        />
        <CliCommand text={agents.length === 0 ? "duckctl agents add" : "duckctl agents list -o wide"} />
      </Card>
    </Page>
  );
}
