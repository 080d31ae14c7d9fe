/** Every leader reports the local proxies of all coordinators. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import { until } from "../support/until.js";

test("a follower's local proxy is listed under that follower's name", async (t) => {
  const tier = await startCoordinatorTier(t, {
    yaml: `
clusters: {web: {type: http, nodes: ["127.0.0.1:1"], pass_without_checks: true}}
balancers: {list: {type: template, clusters: web, template: "{{ cluster.name }}", path: FOLDER/list.txt, reload: none}}
`,
  });
  await tier.settled();
  /** The latest output. Only one of the three coordinators on this host manages the file. */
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

  assert.equal(await until(onlyWriter, "the new leader also lists one proxy"), before);
});
