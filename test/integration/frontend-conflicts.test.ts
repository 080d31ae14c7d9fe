/** Two frontends on one address are refused, however the configuration is submitted. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { atEnd } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { startTestTier } from "../support/test-tier.js";

const sites = (blogPort: number): string => `clusters: {shop: {type: http}, blog: {type: http}}
balancers:
  edge: {type: haproxy, mode: file, clusters: [shop, blog], frontends: {shop: {bind: 8080}, blog: {bind: ${blogPort}}}}
`;
const REFUSAL = /load balancer "edge": frontend "shop" and frontend "blog" both listen on :8080/;

longTest(
  "a coordinator without a stored configuration does not start with two frontends on one address",
  async (t) => {
    const starting = startTestTier({ yaml: sites(8080) });
    atEnd(t, async () => (await starting.catch(() => null))?.stop());

    await assert.rejects(starting, { code: "CONFIG_INVALID", message: REFUSAL });
  },
);

longTest(
  "an edited file, `config validate` and `config apply` refuse two frontends on one address",
  async (t) => {
    const tier = await startTestTier({ yaml: "clusters: {}" });
    atEnd(t, () => tier.stop());
    await tier.restart(sites(8080));
    const [bad, good] = [join(tier.folder, "bad.yaml"), join(tier.folder, "good.yaml")];
    await writeFile(bad, sites(8080));
    await writeFile(good, sites(8081));

    await tier.eventually(["status"], ({ out }) => REFUSAL.test(out.replaceAll(/\s+/g, " ")));
    for (const command of [["validate"], ["apply"], ["apply", "--dry-run"]]) {
      const { code, err } = await tier.duckctl("config", ...command, bad);
      assert.equal(code, 2);
      assert.match(err, REFUSAL);
    }
    assert.equal((await tier.duckctl("clusters", "list", "-o", "name")).out, "");
    assert.equal((await tier.duckctl("config", "apply", good)).code, 0);
  },
);
