import { useEffect, useRef } from "preact/hooks";

import { SessionButton } from "../components/sign-in.js";
import { currentIncidents } from "../live/incidents.js";
import type { FixedPage } from "../route.js";
import { pagePath, route } from "../router.js";

const MENU: readonly (readonly [FixedPage | "overview", string])[] = [
  ["overview", "Overview"],
  ["clusters", "Clusters"],
  ["incidents", "Incidents"],
  ["events", "Events"],
  ["balancers", "Load balancers"],
  ["triggers", "Triggers"],
  ["agents", "Agents"],
  ["coordinators", "Coordinators"],
  ["configuration", "Configuration"],
];

/** The main menu. On narrow screens it is a bar at the top that scrolls sideways. */
export function Sidebar() {
  const { page } = route.value;
  const current = page === "cluster" || page === "node" ? "clusters" : page;
  const menu = useRef<HTMLElement>(null);
  useEffect(() => {
    menu.current?.querySelector("[aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
  }, [current]);
  const open = currentIncidents.value.length;
  return (
    <header class="sidebar">
      <a href="/" class="brand">
        <svg width="34" height="16" viewBox="0 0 34 16" aria-hidden="true">
          <path d="M0 12h12V8h6V3h9v6h3v7H0z" class="body" />
          <path d="M27 7h7v3h-7z" class="bill" />
        </svg>
        clusterduck
      </a>
      <nav ref={menu} aria-label="Pages">
        {MENU.map(([each, label]) => (
          <a
            key={each}
            href={each === "overview" ? "/" : pagePath(each)}
            aria-current={each === current ? "page" : undefined}
          >
            {label}
            {each === "incidents" && open > 0 && (
              <span class="count">
                {open}
                <span class="visually-hidden"> open</span>
              </span>
            )}
          </a>
        ))}
      </nav>
      <SessionButton />
    </header>
  );
}
