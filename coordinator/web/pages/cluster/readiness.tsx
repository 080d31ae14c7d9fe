import type { CheckFailoverResponse } from "../../../../proto/gen/clusterduck/v1/control_pb.js";
import { counted } from "../../../../common/text/plural.js";
import { Badge } from "../../components/badge.js";
import { Card } from "../../components/card.js";
import { CliCommand, duckctlCommand } from "../../components/cli-command.js";
import { isCommand } from "../../components/problems.js";
import { NeedsRole } from "../../components/sign-in.js";
import type { ClusterJson, Json } from "../../live/model.js";
import { hasRole } from "../../live/store.js";
import { useApi } from "../../live/use-api.js";

type Readiness = Json<CheckFailoverResponse>;

/** Each request queries every Redis server of the cluster. */
const REFRESH_MS = 30_000;

/** Whether an automatic failover would work now, and which replica it would promote. */
export function ReadinessCard({ cluster }: { readonly cluster: ClusterJson }) {
  const { name, primary, failover, nodes, healthy, down, active } = cluster;
  const isAllowed = hasRole("viewer", name);
  const { data, problem } = useApi<Readiness>(
    isAllowed ? `clusters/${encodeURIComponent(name)}/failover-readiness` : null,
    { on: [primary, failover, nodes, healthy, down, active], everyMs: REFRESH_MS },
  );
  const command = duckctlCommand("failovers check", [name]);
  return (
    <Card title="Failover readiness" aside={<CliCommand text={command} />} problem={problem}>
      {!isAllowed && (
        <>
          <p>
            This check queries the Redis servers. Known obstacles to a failover are listed under Problems.
          </p>
          <NeedsRole role="viewer" what="the full check" />
        </>
      )}
      {isAllowed &&
        problem === "" &&
        (data === null ? <p class="empty">Checking …</p> : <Verdict {...data} />)}
    </Card>
  );
}

function Verdict({ isReady, wouldPromote, items }: Readiness) {
  const withResult = (result: string) => items.filter((item) => item.result === result);
  const [failed, warnings, passed] = [withResult("failed"), withResult("warning"), withResult("ok")];
  const ready = warnings.length > 0 ? `Ready, ${counted(warnings.length, "warning")}` : "Ready";
  return (
    <>
      <p>
        <Badge tone={!isReady ? "down" : warnings.length > 0 ? "degraded" : "healthy"}>
          {isReady ? ready : "Not ready"}
        </Badge>{" "}
        {wouldPromote === "" ? (
          "No replica can be promoted."
        ) : (
          <>
            The best replica to promote is <b>{wouldPromote}</b>.
          </>
        )}
      </p>
      <Items items={[...failed, ...warnings]} />
      {passed.length > 0 && (
        <details>
          <summary>{counted(passed.length, "check")} passed</summary>
          <Items items={passed} />
        </details>
      )}
    </>
  );
}

function Items({ items }: Pick<Readiness, "items">) {
  if (items.length === 0) return null;
  return (
    <ul class="rows">
      {items.map(({ check, result, message, hint }) => (
        <li key={`${check} ${message}`}>
          <Badge tone={result === "ok" ? "healthy" : result === "warning" ? "degraded" : "down"}>
            {result === "ok" ? "OK" : result === "warning" ? "Warning" : "Failed"}
          </Badge>
          <div class="grow">
            <p>{message}</p>
            {hint !== "" && !isCommand(hint) && <p class="quiet">{hint}</p>}
          </div>
          {isCommand(hint) && <CliCommand text={hint} />}
        </li>
      ))}
    </ul>
  );
}
