import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";

import { tryOr } from "../../common/errors.js";
import { atEnd } from "../support/at-end.js";
import { temporaryFolder } from "../support/coordinator-program.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

const MODULE = `export const apiVersion = 1;
export const proxyKind = { render: ({ db: { nodes: [node] } }) => node.role + ": " + node.tags.join(" ") };`;

longTest("a template and a module render again when a tag or a role changes", async (t) => {
  const [folder, port] = [temporaryFolder(t), await freePort()];
  let role = "primary";
  const server = createServer(({ url }, response) =>
    response.writeHead(url === `/${role}` ? 200 : 503).end(),
  );
  server.listen(port, "127.0.0.1");
  atEnd(t, () => server.close().closeAllConnections());
  writeFileSync(join(folder, "list.mjs"), MODULE);
  const configOf = (tag: string): string => `clusters:
  db:
    type: tcp
    nodes: [{addr: "127.0.0.1:${port}", tags: [${tag}]}]
    health_checks: [{type: http, every: 200ms, timeout: 20s, roles: {primary: /primary, replica: /replica}}]
    balancers:
      - {name: a, type: template, path: ${folder}/a, reload: none, module: {path: ${folder}/list.mjs}}
      - {name: b, type: template, path: ${folder}/b, reload: none, template: "{{ cluster.nodes[0].role }}: {{ cluster.nodes[0].tags | join }}{% if cluster.zone == 1 %}x{% endif %}"}`;
  const tier = await startTestTier({ yaml: configOf("blue") });
  atEnd(t, () => tier.stop());
  const texts = () => ["a", "b"].map((name) => tryOr(() => readFileSync(join(folder, name), "utf8"), ""));
  const bothAre = (wanted: string) =>
    until(
      () => texts().every((text) => text === wanted),
      () => `${texts().join()} are ${wanted}`,
    );
  await bothAre("primary: blue primary");

  await tier.eventually(["status", "-o", "json"], ({ out }) => out.includes("a cluster has no property"));

  role = "replica";
  await bothAre("replica: blue replica");

  writeFileSync(join(folder, "next.yaml"), configOf("green"));
  await succeed(tier, "config", "apply", join(folder, "next.yaml"), "--yes");
  await bothAre("replica: green replica");
});
