/** Runs the four steps of the page about moving in, while clients write to the source and to every pod. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";

import { CHECKOUT, inLab } from "../lab.js";
import { callOnce } from "../plain-client.js";
import type { RedisTarget } from "../plain-client.js";
import { startWriter } from "../writer.js";
import { eventually, kubectl, listPods } from "./api.js";
import { checkDataset, loadDataset } from "./dataset.js";
import { SWITCHOVER, missedGoals } from "./drill.js";
import type { Drill } from "./drill.js";
import { untilHealthy } from "./health.js";
import { CHART, Release } from "./release.js";
import { Traffic } from "./traffic.js";
import type { Figures } from "./traffic.js";

const PASSWORD = "password-of-the-source";

export const MOVE_DRILL: Drill = {
  name: "move-in",
  title: "Move from a plain Redis",
  goal: null,
  async run() {
    const source = await startSource();
    await loadDataset(source);
    const oldClient = startWriter(source);
    const status = await runStep(1).finally(() => oldClient.stop());
    assert.match(status, /Replicas in sync: 3 of 3/);
    assert.equal((await oldClient.stop()).refused, 0, "The installation disturbed the source's client");
    const release = await Release.open("cache", ["cache-password", "cache-trust"]);
    await assert.rejects(release.upgrade("externalMaster.enabled=false"), /needed until the cutover/);
    await runStep(2);
    await eventually(() => callOnce(release.target(), "PING"));

    const figures = await cutOver(release, source);

    assert.deepEqual(missedGoals(SWITCHOVER, figures), []);
    assert.equal(await oldClient.countLost(release.target()), 0, "Writes during the first sync were lost");
    for (const { ip } of await release.pods("redis")) await checkDataset(release.target(ip));
    await assert.rejects(release.upgrade("externalMaster.enabled=true"), /only for a new release/);
    return figures;
  },
};

async function cutOver(release: Release, source: RedisTarget): Promise<Figures> {
  const traffic = new Traffic({
    target: (host) => release.target(host),
    pods: async () => [{ ip: source.host }, ...(await release.pods("redis"))],
  });
  try {
    await traffic.untilWriting();
    await runStep(3);
    await traffic.untilWriting();
    // The leader disconnects the clients of a former primary several times.
    await eventually(() => checkDataset(source), 10_000);
    await runStep(4);
    // A change to a pod makes the kubelet deliver its ConfigMap now, instead of within a minute.
    await kubectl("annotate", "pods", "-l", "app.kubernetes.io/component=coordinator", "drill=move-in");
    await untilHealthy(release);
  } catch (error) {
    await traffic.stop();
    throw error;
  }
  return traffic.stop();
}

function runStep(step: number): Promise<string> {
  const page = readFileSync(join(CHECKOUT, "docs/how-to/kubernetes-move.md"), "utf8");
  const script = page.split("```sh\n")[step]?.split("```")[0];
  assert.ok(script, `The page has no step ${step}`);
  return inLab(["bash", "-eo", "pipefail", "-c", script]);
}

/** As in other charts, the server has no configuration file that it could save its role to. */
async function startSource(): Promise<RedisTarget> {
  const { redis, podSecurityContext, securityContext } = parse(
    readFileSync(join(CHECKOUT, CHART, "values.yaml"), "utf8"),
  ) as { redis: { image: { tag: string } }; podSecurityContext: object; securityContext: object };
  const input = `
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: old }
spec:
  serviceName: old
  selector: { matchLabels: { app: old } }
  template:
    metadata: { labels: { app: old } }
    spec:
      securityContext: ${JSON.stringify(podSecurityContext)}
      containers:
        - name: redis
          image: redis:${redis.image.tag}
          command: [redis-server, --save, "", --requirepass, ${PASSWORD}]
          securityContext: ${JSON.stringify(securityContext)}
`;
  await kubectl("create", "secret", "generic", "old", `--from-literal=redis-password=${PASSWORD}`);
  await kubectl("create", "service", "clusterip", "old", "--clusterip=None", "--tcp=6379");
  await inLab(["kubectl", "apply", "-f", "-"], { input });
  return eventually(async () => {
    const [pod] = await listPods("app=old");
    assert.ok(pod?.readySince, "The source is not ready");
    const target = { host: pod.ip, port: 6379, password: PASSWORD };
    await callOnce(target, "PING");
    return target;
  });
}
