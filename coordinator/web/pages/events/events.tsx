import { Page } from "../../layout/page.js";
import { pagePath, queryParameter } from "../../router.js";
import { AuditLog } from "./audit.js";
import { EventLogCard } from "./feed.js";

/** What happened (the events), and who requested it (the audit log). The parameter `tab` selects one. */
export function EventsPage() {
  const isAudit = queryParameter("tab") === "audit";
  return (
    <Page title="Events">
      <nav class="tabs" aria-label="Logs">
        <a href={pagePath("events")} aria-current={isAudit ? undefined : "page"}>
          Event log
        </a>
        <a href={pagePath("events", { tab: "audit" })} aria-current={isAudit ? "page" : undefined}>
          Audit log
        </a>
      </nav>
      {isAudit ? <AuditLog /> : <EventLogCard />}
    </Page>
  );
}
