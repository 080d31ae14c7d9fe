import { Card } from "../components/card.js";
import { Page } from "../layout/page.js";
import { pagePath } from "../router.js";

export function NotFoundPage() {
  return (
    <Page title="Page not found">
      <Card title="No page has this address">
        <p>
          <code>{location.pathname}</code> is not a page, or a cluster that you may see. Go to the{" "}
          <a href="/">overview</a> or the <a href={pagePath("clusters")}>list of clusters</a>.
        </p>
      </Card>
    </Page>
  );
}
