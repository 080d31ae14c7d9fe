/** The status shows a store fault even if the code does not recognize the error. */
import assert from "node:assert/strict";
import { atEnd } from "../support/at-end.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import { longTest } from "../support/effort.js";
import { faultyProxy } from "../support/etcd-proxy.js";
import { EtcdTier } from "../support/etcd-tier.js";
import { problemClears } from "../support/follow-hint.js";

longTest(
  "the status reports a leader whose changes the store rejects, until a change succeeds",
  async (t) => {
    const etcd = await EtcdTier.start({ size: 1 });
    atEnd(t, () => etcd.close());
    const proxy = await faultyProxy(t, etcd.endpoints[0] ?? "");
    const tier = await startCoordinatorTier(t, {
      size: 1,
      yaml: "clusters: {web: {type: tcp}}",
      coordinator: () => `, store: {etcd: {endpoints: ["${proxy.address}"]}}`,
    });
    await tier.settled();
    const status = async () => JSON.parse((await tier.duckctl("status", "-o", "json")).out);

    proxy.errorFor = (request) => (request.includes('"command"') ? "a new kind of error" : null);
    await tier.duckctl("nodes", "add", "web", "127.0.0.1:9", "--timeout", "1s");

    const { headline, problems } = await eventually("the status reports it", async () => {
      const now = await status();
      return now.coordinators[0].state === "cannot-commit" && now;
    });
    assert.match(headline, /^The leader, c1, has been unable to commit changes since /);
    assert.deepEqual([problems[0].severity, problems[0].subject], ["error", "coordinator c1"]);
    assert.match(problems[0].message, /^No change has been committed since /);
    assert.match(problems[0].hint, /^Check the store: .*etcd/);

    proxy.errorFor = () => null;
    await problemClears(tier, /^coordinator/);
    await eventually("it has recovered", async () => (await status()).coordinators[0].state === "answers");
  },
);
