import { TransferLeadershipButton } from "../../actions/transfer-leadership.js";
import { Badge } from "../../components/badge.js";
import type { Tone } from "../../components/badge.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import { webUiUrl } from "../../layout/page.js";
import type { CoordinatorJson, StatusJson } from "../../live/model.js";
import { liveClockMs, hasRole } from "../../live/store.js";
import { coordinatorText } from "../../text/coordinator-status.js";

const STATES: Readonly<Record<string, readonly [Tone, string]>> = {
  answers: ["healthy", "Available"],
  missing: ["down", "Unreachable"],
  unknown: ["unknown", "Unknown"],
  "disk-full": ["down", "Disk full"],
  "disk-slow": ["degraded", "Disk slow"],
  "etcd-away": ["down", "No etcd"],
  "cannot-commit": ["down", "Cannot commit"],
};

export type CoordinatorTableProps = {
  readonly current: StatusJson;
  /** The leader's latest list, for log positions and contact times. Empty if it is not available. */
  readonly progress: readonly CoordinatorJson[];
};

export function CoordinatorTable({ current, progress }: CoordinatorTableProps) {
  const { coordinators, coordinatorId, leaderId } = current;
  const latest = new Map(progress.map((each) => [each.id, each]));
  const entriesBehind = ({ id }: CoordinatorJson): number | null => {
    const [last, stored] = [latest.get(leaderId)?.matchIndex ?? 0, latest.get(id)?.matchIndex ?? 0];
    // A new leader assumes 0 until the coordinator responds.
    return last === 0 || stored === 0 ? null : Math.max(0, last - stored);
  };
  const columns: TableColumn<CoordinatorJson>[] = [
    {
      title: "ID",
      cell: ({ id, httpAddress }) =>
        id === coordinatorId || httpAddress === "" ? (
          <b>{id}</b>
        ) : (
          <a href={webUiUrl(httpAddress)} title={`Open the web UI of ${id}`}>
            {id} <span aria-hidden="true">↗</span>
          </a>
        ),
    },
    {
      title: "Role",
      cell: ({ role }) =>
        role === "leader" ? <b>leader</b> : role === "follower" && leaderId === "" ? "voter" : role,
    },
    {
      title: "State",
      cell: ({ state }) => {
        const [tone, label] = STATES[state] ?? ["down", state];
        return <Badge tone={tone}>{label}</Badge>;
      },
    },
    { title: "Addresses", cell: (coordinator) => <Addresses {...coordinator} /> },
    { title: "Version", cell: ({ version }) => version || null },
    { title: "Entries behind", kind: "number", cell: entriesBehind },
    {
      title: "Last heard",
      cell: ({ id, state, lastHeardAt }) => (
        // The streamed time is current only for a coordinator that has stopped responding.
        <ClockTime at={latest.get(id)?.lastHeardAt ?? (state === "answers" ? null : lastHeardAt)} />
      ),
    },
    {
      title: "Problem",
      kind: "text",
      cell: (each) =>
        each.problem ||
        (each.state !== "answers" &&
          `${each.id} ${coordinatorText(each, leaderId !== "", liveClockMs.value)}`),
    },
  ];
  if (hasRole("admin") && leaderId !== "" && coordinators.length > 1)
    columns.push({
      title: "Actions",
      kind: "actions",
      cell: ({ id, role, state }) =>
        role === "follower" && state === "answers" && <TransferLeadershipButton to={id} />,
    });
  return (
    <DataTable
      label="Coordinators"
      rows={coordinators}
      columns={columns}
      keyOf={({ id }) => id}
      empty="This coordinator has not joined the others yet."
    />
  );
}

function Addresses({ address, raftAddress, httpAddress }: CoordinatorJson) {
  const addresses = Object.entries({ gRPC: address, Raft: raftAddress, HTTP: httpAddress });
  return addresses
    .filter(([, value]) => value !== "")
    .map(([name, value]) => (
      <p key={name}>
        <span class="quiet">{name}</span> {value}
      </p>
    ));
}
