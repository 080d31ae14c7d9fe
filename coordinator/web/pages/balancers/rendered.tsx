import { useEffect, useMemo, useState } from "preact/hooks";

import { shortGeneration } from "../../../../common/display/balancer-text.js";
import { Card } from "../../components/card.js";
import { CliCommand, duckctlCommand } from "../../components/cli-command.js";
import { CopyButton, Diff, NumberedText } from "../../components/code.js";
import { NeedsRole } from "../../components/sign-in.js";
import type { BalancerJson, RenderedConfigJson } from "../../live/model.js";
import { hasRole } from "../../live/store.js";
import { apiPath, useApi } from "../../live/use-api.js";
import { queryParameter } from "../../router.js";
import { hunkLines } from "../../text/diff-lines.js";
import { isInSync, mostUrgentFirst, runningGeneration } from "./sync.js";
import type { ProxyJson } from "./sync.js";

const CATCH_UP_MS = 2_000;

type Props = { readonly balancer: BalancerJson };

/** The diff and the wanted files of a load balancer. */
export function RenderedCards({ balancer }: Props) {
  const isAllowed = hasRole("viewer") || balancer.clusters.every((cluster) => hasRole("viewer", cluster));
  if (isAllowed) return <AllowedCards balancer={balancer} />;
  return (
    <Card title="Rendered file">
      <NeedsRole role="viewer" what="the rendered file and its changes" />
    </Card>
  );
}

function AllowedCards({ balancer }: Props) {
  const { name, wantedGeneration } = balancer;
  const proxy = proxyToCompare(balancer);
  const from = proxy === undefined ? "" : runningGeneration(proxy);
  // The status comes from the leader. This coordinator may render the same generation a little later.
  const [isLagging, setLagging] = useState(false);
  const { data, problem } = useApi<RenderedConfigJson>(apiPath(`balancers/${name}/rendered`, { from }), {
    on: [wantedGeneration],
    ...(isLagging ? { everyMs: CATCH_UP_MS } : {}),
  });
  useEffect(() => setLagging(data !== null && data.generation !== wantedGeneration), [data]);
  if (data === null || data.generation === "") {
    return (
      <Card title="Rendered file" problem={problem} isLoading={data === null}>
        {problem === "" && data !== null && <p class="empty">No file has been rendered yet.</p>}
      </Card>
    );
  }
  const isLoading = from !== "" && data.from !== from;
  return (
    <>
      <Card
        title={proxy === undefined ? "Last change" : `Running on ${proxy.target}, compared with wanted`}
        aside={
          data.from !== "" && (
            <code class="quiet">
              {shortGeneration(data.from)} → {shortGeneration(data.generation)}
            </code>
          )
        }
      >
        {isLoading ? <p class="empty">Loading …</p> : <Comparison rendered={data} />}
      </Card>
      <Card
        title="Rendered file"
        problem={problem}
        aside={
          <>
            <span class="quiet">Generation {shortGeneration(data.generation)}, secrets masked</span>
            <CopyButton text={data.text} />
          </>
        }
      >
        <NumberedText label={`Rendered file of ${name}`} text={data.text} />
        <CliCommand text={duckctlCommand("balancers config", [name])} />
      </Card>
    </>
  );
}

/** The proxy that `?proxy=` names if it is out of sync, or else the most urgent one that runs another generation. */
function proxyToCompare({ proxies, wantedGeneration }: BalancerJson): ProxyJson | undefined {
  const candidates = mostUrgentFirst(proxies).filter(
    (proxy) => !isInSync(proxy) && runningGeneration(proxy) !== "",
  );
  return (
    candidates.find(({ target }) => target === queryParameter("proxy")) ??
    candidates.find((proxy) => runningGeneration(proxy) !== wantedGeneration)
  );
}

const WITHOUT_DIFF: Readonly<Record<string, string>> = {
  compared: "The two texts are the same.",
  none: "The file has not changed since this coordinator started. Earlier texts are not known.",
  unknown:
    "The older text is not known. The coordinator keeps only recent files that it has rendered since it started, and cannot read a file that was edited on the proxy's host.",
  tooLarge: "Too many lines differ to show them as a diff.",
};

function Comparison({ rendered: { hunks, comparison } }: { readonly rendered: RenderedConfigJson }) {
  const lines = useMemo(() => hunkLines(hunks), [hunks]);
  if (lines.length === 0) return <p class="empty">{WITHOUT_DIFF[comparison]}</p>;
  return <Diff label="Changes to the rendered file" lines={lines} />;
}
