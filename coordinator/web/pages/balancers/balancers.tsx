import { Fragment } from "preact";
import { useState } from "preact/hooks";

import { Badge } from "../../components/badge.js";
import { Card } from "../../components/card.js";
import { ClusterLink } from "../../components/cluster-link.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { Page } from "../../layout/page.js";
import type { BalancerJson } from "../../live/model.js";
import { status } from "../../live/store.js";
import { pagePath, queryParameter } from "../../router.js";
import { ProxiesCard } from "./proxies.js";
import { RenderedCards } from "./rendered.js";
import { balancerState, isInSync, rolloutText } from "./sync.js";

const DELIVERY: Readonly<Record<string, string>> = {
  local: "Local file",
  agents: "Through agents",
  ads: "xDS",
};

/** All load balancers, and the proxies and files of the one that `?name=` selects. */
export function BalancersPage() {
  const balancers = status.value?.balancers ?? [];
  // Chosen once, so that the selection does not jump when a proxy recovers.
  const [initial] = useState(() => balancers.find(({ proxies }) => !proxies.every(isInSync))?.name);
  const named = (name: string | undefined) => balancers.find((each) => each.name === name);
  const chosen = queryParameter("name");
  const selected = chosen === "" ? (named(initial) ?? balancers[0]) : named(chosen);
  return (
    <Page title="Load balancers" summary={summaryOf(balancers)}>
      <Card title="All load balancers">
        <DataTable
          label="Load balancers"
          rows={balancers}
          pageSize={10}
          columns={columnsFor(selected)}
          keyOf={({ name }) => name}
          empty="The configuration has no load balancers. Add one under balancers, and clusterduck keeps its nodes up to date."
        />
      </Card>
      {selected === undefined ? (
        chosen !== "" && <p class="banner unknown">There is no load balancer {chosen}.</p>
      ) : (
        <Fragment key={selected.name}>
          <ProxiesCard balancer={selected} />
          <RenderedCards balancer={selected} />
        </Fragment>
      )}
    </Page>
  );
}

function summaryOf(balancers: readonly BalancerJson[]): string {
  const proxies = balancers.flatMap((balancer) => balancer.proxies);
  if (proxies.length === 0) return "";
  return `Proxies in sync: ${proxies.filter(isInSync).length} of ${proxies.length}.`;
}

function columnsFor(selected: BalancerJson | undefined): readonly TableColumn<BalancerJson>[] {
  return [
    {
      title: "Name",
      sortBy: ({ name }) => name,
      cell: ({ name }) => (
        <a href={pagePath("balancers", { name })} aria-current={name === selected?.name ? "true" : undefined}>
          {name}
        </a>
      ),
    },
    {
      title: "State",
      sortBy: (balancer) => balancerState(balancer).label,
      cell: (balancer) => {
        const { tone, label } = balancerState(balancer);
        return <Badge tone={tone}>{label}</Badge>;
      },
    },
    { title: "Type", sortBy: ({ type }) => type, cell: ({ type }) => type },
    { title: "Delivery", cell: ({ deliver }) => DELIVERY[deliver] ?? deliver },
    { title: "In sync", cell: ({ proxies }) => `${proxies.filter(isInSync).length} of ${proxies.length}` },
    {
      title: "Clusters",
      kind: "text",
      cell: ({ clusters }) =>
        clusters.map((cluster, index) => (
          <Fragment key={cluster}>
            {index > 0 && ", "}
            <ClusterLink cluster={cluster} />
          </Fragment>
        )),
    },
    { title: "Rollout", cell: (balancer) => rolloutText(balancer) || null },
    {
      title: "Warnings",
      kind: "number",
      sortBy: ({ warnings }) => warnings.length,
      cell: ({ warnings }) => warnings.length,
    },
  ];
}
