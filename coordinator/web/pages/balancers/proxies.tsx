import { useMemo } from "preact/hooks";

import { shortGeneration, APPLY_METHOD_TEXT } from "../../../../common/display/balancer-text.js";
import { BalancerButtons } from "../../actions/balancer.js";
import { Badge, Warnings } from "../../components/badge.js";
import { Card } from "../../components/card.js";
import { CliCommand, duckctlCommand } from "../../components/cli-command.js";
import { TextFilter } from "../../components/filters.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { Age } from "../../components/time.js";
import type { BalancerJson } from "../../live/model.js";
import { status } from "../../live/store.js";
import { useApi } from "../../live/use-api.js";
import { pagePath, queryParameter } from "../../router.js";
import { timeSpan } from "../../text/time.js";
import {
  connectionsOf,
  isInSync,
  mostUrgentFirst,
  proxyState,
  runningGeneration,
  urgencyOf,
} from "./sync.js";
import type { ProxyJson } from "./sync.js";

const COUNTERS_EVERY_MS = 5_000;
const PAGE_SIZE = 10;
const WARNINGS_SHOWN = 10;

export function ProxiesCard({ balancer }: { readonly balancer: BalancerJson }) {
  const { name, warnings } = balancer;
  const { proxies, problem } = useProxies(balancer);
  const filter = queryParameter("filter").toLowerCase();
  const rows = useMemo(
    () => proxies.filter(({ target }) => target.toLowerCase().includes(filter)),
    [proxies, filter],
  );
  const columns = useMemo(() => columnsFor(name), [name]);
  const aside = (
    <>
      {(proxies.length > PAGE_SIZE || filter !== "") && (
        <TextFilter parameter="filter" label="Filter proxies" />
      )}
      <BalancerButtons balancer={balancer} connections={connectionsOf(proxies)} />
    </>
  );
  return (
    <Card title={`Proxies of ${name}`} aside={aside} problem={problem}>
      <Warnings warnings={warnings.slice(0, WARNINGS_SHOWN)} />
      {warnings.length > WARNINGS_SHOWN && (
        <p class="quiet">The command below lists all {warnings.length} warnings.</p>
      )}
      <DataTable
        label="Proxies"
        rows={rows}
        pageSize={PAGE_SIZE}
        columns={columns}
        keyOf={({ target }) => target}
        empty={proxies.length === 0 ? "No proxy uses this load balancer." : "No proxy matches the filter."}
      />
      <CliCommand text={duckctlCommand("balancers get", [name])} />
    </Card>
  );
}

/** The event stream has the states of proxies, but does not report changes of their counters and ages. */
function useProxies({ name, proxies }: BalancerJson) {
  // Only the leader knows the counters of all proxies.
  const path = status.value?.leaderId === "" ? null : `balancers/${name}?consistency=leader`;
  const { data, problem } = useApi<BalancerJson>(path, { everyMs: COUNTERS_EVERY_MS });
  const merged = useMemo(() => {
    const polled = new Map(data?.proxies.map((proxy) => [proxy.target, proxy]));
    return mostUrgentFirst(proxies).map((proxy) => {
      const fresh = polled.get(proxy.target);
      const isComparable = fresh?.state === proxy.state && fresh.wanted === proxy.wanted;
      return isComparable ? { ...proxy, health: fresh.health, ageMs: fresh.ageMs } : proxy;
    });
  }, [proxies, data]);
  return { proxies: merged, problem };
}

function columnsFor(name: string): readonly TableColumn<ProxyJson>[] {
  return [
    { title: "Proxy", sortBy: ({ target }) => target, cell: ({ target }) => <b>{target}</b> },
    { title: "State", sortBy: urgencyOf, cell: (proxy) => <StateBadge proxy={proxy} /> },
    { title: "Wanted", cell: ({ wanted }) => <code title={wanted}>{shortGeneration(wanted)}</code> },
    { title: "Running", cell: (proxy) => <Running name={name} proxy={proxy} /> },
    { title: "Last update", kind: "text", cell: (proxy) => <LastUpdate proxy={proxy} /> },
    counter("Connections", ({ health }) => health?.connections),
    counter("Requests", ({ health }) => health?.traffic?.requests),
    counter("Errors", ({ health }) => health?.traffic?.errors),
  ];
}

function counter(
  title: string,
  valueOf: (proxy: ProxyJson) => number | null | undefined,
): TableColumn<ProxyJson> {
  return {
    title,
    kind: "number",
    sortBy: (proxy) => valueOf(proxy) ?? null,
    cell: (proxy) => valueOf(proxy)?.toLocaleString("en") ?? "-",
  };
}

function StateBadge({ proxy }: { readonly proxy: ProxyJson }) {
  const { tone, label } = proxyState(proxy);
  return (
    <Badge tone={tone}>
      {label} <Age since={proxy.behindSince} />
    </Badge>
  );
}

/** Links to the proxy's diff if it is not in sync. */
function Running({ name, proxy }: { readonly name: string; readonly proxy: ProxyJson }) {
  const running = runningGeneration(proxy);
  if (running === "") return <span class="quiet">unknown</span>;
  const code = <code title={running}>{shortGeneration(running)}</code>;
  return isInSync(proxy) ? code : <a href={pagePath("balancers", { name, proxy: proxy.target })}>{code}</a>;
}

function LastUpdate({ proxy }: { readonly proxy: ProxyJson }) {
  const { method, durationMs, ageMs, error, health } = proxy;
  const how = isInSync(proxy) ? APPLY_METHOD_TEXT[method] : undefined;
  const problems = [...new Set([error, health?.problem ?? ""])].filter((text) => text !== "");
  return (
    <>
      {how === undefined ? "Reported" : `Applied ${how} in ${timeSpan(durationMs)},`}{" "}
      {timeSpan(Math.max(1_000, ageMs))} ago
      {problems.map((text) => (
        <p key={text} class="load-problem">
          {text}
        </p>
      ))}
    </>
  );
}
