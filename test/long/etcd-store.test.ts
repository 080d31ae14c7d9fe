/**
 * Three members store their log in a three-node etcd. Members of both are repeatedly killed, paused and partitioned
 * while clients write and read. The clients' history must be linearizable. SEED=7 selects other faults, and SECONDS=600
 * runs longer.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { atEnd } from "../support/at-end.js";
import { openClient, openLog, startEtcd } from "../support/etcd-fixture.js";
import { EtcdTier } from "../support/etcd-tier.js";
import { assertLinearizable, MemberProcess } from "../support/member-processes.js";
import type { FaultTarget } from "../support/member-processes.js";
import { createNetwork, NO_NETWORK_FAULTS, namespacesProblem } from "../support/netns.js";
import type { Network } from "../support/netns.js";

const SECONDS = Number(process.env["SECONDS"] ?? "20");
const MEMBERS = ["c1", "c2", "c3"];

const problem = await namespacesProblem();

test("a log in etcd is linearizable while processes are killed and paused", (context) =>
  runWithFaults(context, null));

test(
  "a log in etcd is linearizable under network partitions",
  { skip: problem ?? false },
  async (context) => {
    const hosts = [...MEMBERS, "e0", "e1", "e2"];
    const network = await createNetwork(hosts);
    atEnd(context, () => network.close());
    await runWithFaults(context, { network, hosts });
  },
);

test("etcd's keep-alive enforcement does not close the watches of an idle coordinator", async (context) => {
  const { config } = await startEtcd(context);
  // A long lease, so that a busy machine cannot make a keep-alive time out.
  await openLog(context, config, "c1", { leaseTtlMs: 20_000 });

  // etcd closes a connection at the fourth ping that follows another within 5 s.
  await delay(10_000);

  const metrics = await openClient(context, config).metrics();
  assert.match(
    metrics,
    /^grpc_server_started_total\{grpc_method="Watch",grpc_service="etcdserverpb.Watch".* 2$/m,
  );
});

/** Partitions hosts if a network is given. Otherwise kills and pauses processes. */
async function runWithFaults(
  context: TestContext,
  place: { readonly network: Network; readonly hosts: readonly string[] } | null,
): Promise<void> {
  const etcd = await EtcdTier.start(place === null ? {} : { network: place.network });
  atEnd(context, () => etcd.close());
  const members = MEMBERS.map(
    (id) =>
      new MemberProcess(id, ["", id, "", "", JSON.stringify(etcd.endpoints)], place?.network.on(id) ?? []),
  );
  atEnd(context, () => {
    for (const member of members) member.kill();
  });
  const processes = etcd.members.map((member) => ({
    kill: () => member.kill(),
    stop: () => member.signal("SIGSTOP"),
    heal: () => (member.isRunning ? member.signal("SIGCONT") : member.start()),
  }));
  const others = place === null ? [processes] : [linksOf(place.network, place.hosts)];
  await assertLinearizable(context, { members, others, seconds: SECONDS });
}

/** Returns one victim per host, whose fault partitions it from all other hosts. */
function linksOf(network: Network, hosts: readonly string[]): readonly FaultTarget[] {
  const partitioned = new Set<string>();
  const applyPartitions = (): Promise<void> =>
    network.become({
      ...NO_NETWORK_FAULTS,
      cuts: [...partitioned].flatMap((host) =>
        hosts
          .filter((other) => other !== host)
          .flatMap((other) => [[host, other] as const, [other, host] as const]),
      ),
    });
  return hosts.map((host) => {
    const partition = (): Promise<void> => {
      partitioned.add(host);
      return applyPartitions();
    };
    const heal = (): Promise<void> => {
      partitioned.delete(host);
      return applyPartitions();
    };
    return { kill: partition, stop: partition, heal };
  });
}
