/** Proxies beside the coordinators of one tier: whoever is asked tells of all of them. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import { until } from "../support/until.js";

test("the proxy beside a coordinator that does not lead is in the ledger, by the name of that one", async (t) => {
  const tier = await startCoordinatorTier(t, {
    yaml: `
clusters: {web: {type: http, nodes: ["127.0.0.1:1"], pass_without_checks: true}}
balancers: {list: {type: template, clusters: web, template: "{{ cluster.name }}", path: FOLDER/list.txt, reload: none}}
`,
  });
  await tier.settled();
  /** Who has the file: of three on one host there is one. */
  let out = "";
  const writers = async (): Promise<readonly string[]> => {
    ({ out } = await tier.duckctl("balancers", "list", "-o", "json"));
    const balancers = JSON.parse(out || "[]") as { proxies: { target: string; state: string }[] }[];
    return balancers.flatMap(({ proxies }) => proxies.map(({ target, state }) => `${target} ${state}`));
  };
  const onlyWriter = async (): Promise<string | false> => {
    const [first = "", ...more] = await writers();
    return more.length === 0 && /^local@c\d converged$/.test(first) && first;
  };
  const before = await until(onlyWriter, () => `one of the three has the file: ${out}`);

  const other = tier.members.find(({ id }) => !before.includes(id))?.id ?? "";
  await eventually(
    `${other} leads`,
    async () => (await tier.duckctl("coordinators", "transfer-leader", other)).code === 0,
  );

  assert.equal(await until(onlyWriter, "the new leader tells of one as well"), before);
});
