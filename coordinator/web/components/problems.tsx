import type { ProblemJson } from "../live/model.js";
import { liveClockMs } from "../live/store.js";
import { pathTo } from "../route.js";
import { pagePath } from "../router.js";
import { timeSpan } from "../text/time.js";
import { Badge } from "./badge.js";
import { Card } from "./card.js";
import { CliCommand } from "./cli-command.js";
import { Disclosure } from "./disclosure.js";

const SHOWN_MAX = 5;

/** The problems that `duckctl status` lists, most severe first. Renders nothing if there are none. */
export function Problems({ problems }: { readonly problems: readonly ProblemJson[] }) {
  if (problems.length === 0) return null;
  return (
    <Card title="Problems">
      <ProblemList problems={problems.slice(0, SHOWN_MAX)} />
      {problems.length > SHOWN_MAX && (
        <Disclosure summary={`${problems.length - SHOWN_MAX} more`}>
          <ProblemList problems={problems.slice(SHOWN_MAX)} />
        </Disclosure>
      )}
    </Card>
  );
}

function ProblemList({ problems }: { readonly problems: readonly ProblemJson[] }) {
  return (
    <ul class="rows problems">
      {problems.map(({ severity, subject, message, hint, since, consequence }) => (
        <li key={`${subject} ${message}`}>
          {severity === "error" ? <Badge tone="down">Error</Badge> : <Badge tone="degraded">Warning</Badge>}
          <div class="grow">
            <p>
              <a href={subjectPath(subject)}>
                <b>{subject}</b>
              </a>
              {" – "}
              {message}
              {since !== null && (
                <span class="quiet"> (for {timeSpan(liveClockMs.value - Date.parse(since))})</span>
              )}
            </p>
            {consequence !== "" && <p class="quiet">{consequence}</p>}
            {hint !== "" && !isCommand(hint) && <p class="quiet">{hint}</p>}
          </div>
          {isCommand(hint) && <CliCommand text={hint} />}
        </li>
      ))}
    </ul>
  );
}

export function isCommand(hint: string): boolean {
  return hint.startsWith("duckctl ");
}

/** The page for a problem's subject, which has the form `KIND NAME`. */
function subjectPath(subject: string): string {
  const [kind = "", name = ""] = subject.split(" ");
  const [cluster = "", ...addr] = name.split("/");
  switch (kind) {
    case "node":
      return pathTo({ cluster, addr: addr.join("/") });
    case "cluster":
      return pathTo({ cluster });
    case "agent":
      return pagePath("agents", { filter: name });
    case "balancer":
      return pagePath("balancers", { name });
    case "trigger":
      return pagePath("triggers", { trigger: name });
    default:
      return pagePath("coordinators");
  }
}
