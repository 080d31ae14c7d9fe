/** Starts and follows a rolling restart in a real browser. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { atEnd } from "../support/at-end.js";
import { axeViolations, openPage, startBrowser } from "../support/browser.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startTestTier } from "../support/test-tier.js";
import { startWebServer } from "../support/web-server.js";

longTest(
  "an operator starts a rolling restart, sees it stop at a failed command, and resumes it",
  async (t) => {
    const servers = await Promise.all([startWebServer(), startWebServer(), startWebServer()]);
    atEnd(t, () => Promise.all(servers.map((server) => server.stop())));
    const tier = await startTestTier({
      withAgent: true,
      yaml: `
clusters:
  web:
    type: http
    nodes: ${JSON.stringify(servers.map(({ addr }) => addr))}
    health_checks: [{type: http, url: /health, every: 200ms, timeout: 30s}]
`,
      agent: `commands: {deploy: {command: [sh, -c, 'echo "<em>output</em>"; test -e release'], cwd: FOLDER}}`,
    });
    atEnd(t, () => tier.stop());
    await tier.eventually(["nodes", "list", "web", "-o", "json"], ({ out }) =>
      (JSON.parse(out || "[{}]") as { active: boolean; agent: string }[]).every(
        ({ active, agent }) => active && agent === "a1",
      ),
    );
    const signIn = JSON.parse(await succeed(tier, "dashboard", "-o", "json")) as { address: string };
    const page = await openPage(await startBrowser(t), signIn.address);
    const dialog = page.getByRole("dialog");
    const confirm = (name: string) => dialog.getByRole("button", { name, exact: true }).click();
    const card = page.getByRole("region", { name: "Rolling restart", exact: true });

    await page.getByRole("table", { name: "Clusters" }).getByRole("link", { name: "web" }).click();
    await page.getByRole("button", { name: "Rolling restart" }).click();
    await dialog.getByLabel("Command").fill("deploy");
    await dialog.getByLabel("Drain timeout").fill("1");
    await confirm("Show the plan");
    await dialog.getByText(/^Order: 127/).waitFor();
    await dialog
      .getByText("duckctl clusters restart web --command deploy --drain-timeout 1s", { exact: true })
      .waitFor();
    await confirm("Start");

    await card.getByText("Stopped", { exact: true }).waitFor();
    await card.getByText("<em>output</em>").waitFor();
    assert.deepEqual(await axeViolations(page), []);
    await page.getByRole("link", { name: "Overview" }).click();
    const banner = page.getByRole("region", { name: "Rolling restart of web" });
    await banner.getByText("0 of 3 nodes restarted").waitFor();
    await banner.getByRole("link", { name: "Details" }).click();

    await writeFile(join(tier.folder, "release"), "");
    await card.getByRole("button", { name: "Resume" }).click();
    await confirm("Resume");
    await card.getByText("Completed", { exact: true }).waitFor();
    await card.getByText("3 of 3 nodes restarted").waitFor();
    assert.deepEqual(page.complaints, []);
  },
);
