import { countVoters } from "../../../../common/model/majority.js";
import { counted } from "../../../../common/text/plural.js";
import { Card, Figure } from "../../components/card.js";
import { CliCommand } from "../../components/cli-command.js";
import { Log } from "../../components/log.js";
import { Problems } from "../../components/problems.js";
import { Page } from "../../layout/page.js";
import type { CoordinatorJson } from "../../live/model.js";
import { appliedIndex, status, hasRole } from "../../live/store.js";
import { useApi } from "../../live/use-api.js";
import { commitIndexOf, toleranceText } from "../../text/coordinator-status.js";
import { CoordinatorTable } from "./coordinator-table.js";
import type { CoordinatorTableProps } from "./coordinator-table.js";

const REFRESH_MS = 2_000;

/** The leader, the quorum, each coordinator's health, and this coordinator's log. */
export function CoordinatorsPage() {
  const hasLeader = (status.value?.leaderId ?? "") !== "";
  // The event stream does not report changes of log positions and contact times. Only the leader knows them.
  const path = hasLeader ? "coordinators?consistency=leader" : null;
  const { data, problem } = useApi<readonly CoordinatorJson[]>(path, { everyMs: REFRESH_MS });
  if (status.value === null) return null;
  const { coordinators, coordinatorId, headline, problems } = status.value;
  const progress = hasLeader && problem === "" ? (data ?? []) : [];
  const available = coordinators.filter(({ state }) => state === "answers").length;
  const summary = `${available} of ${counted(coordinators.length, "coordinator")} ${available === 1 ? "is" : "are"} available.`;
  return (
    <Page title="Coordinators" summary={hasLeader ? summary : headline} isAboutCoordinators>
      <Figures current={status.value} progress={progress} />
      <Problems problems={problems.filter(({ subject }) => /^coordinator(s$| )/.test(subject))} />
      <Card title="Members" problem={problem} aside={<CliCommand text="duckctl coordinators list -o wide" />}>
        <CoordinatorTable current={status.value} progress={progress} />
      </Card>
      {hasRole("operator") && (
        <Card title="Log" aside={<CliCommand text="duckctl coordinators log --follow" />}>
          <Log id={coordinatorId} />
        </Card>
      )}
    </Page>
  );
}

function Figures({ current, progress }: CoordinatorTableProps) {
  const { leaderId, coordinatorId, coordinators, term, commitIndex, featureLevel } = current;
  const { voters, healthy, quorum } = countVoters(coordinators);
  const supported = Math.max(...coordinators.map((each) => each.featureLevel));
  return (
    <div class="figures">
      <Figure
        label="Leader"
        value={leaderId || "None"}
        note={leaderId === "" ? "no failovers or changes" : `${coordinatorId} serves this page`}
      />
      <Figure
        label="Voters available"
        value={`${healthy} / ${voters}`}
        note={`quorum is ${quorum}${leaderId === "" ? "" : `, ${toleranceText(current)}`}`}
      />
      <Figure
        label="Raft term"
        value={term}
        note={`commit index ${Math.max(commitIndex, appliedIndex.value, commitIndexOf(progress))}`}
      />
      <Figure
        label="Feature level"
        value={featureLevel}
        note={
          supported > featureLevel
            ? `${supported} once all coordinators support it`
            : "supported by all coordinators"
        }
      />
    </div>
  );
}
