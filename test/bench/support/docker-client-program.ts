/**
 * One round of test/bench/docker-client.ts. Its arguments are the mock's socket, the number of containers, and the bundle of
 * dockerode. Without the bundle, it measures our client.
 */
import assert from "node:assert/strict";
import { createRequire } from "node:module";
// An agent has initialized zod before it loads either client.
import "../../../common/config/schema.js";
import { systemClock } from "../../../common/async/clock.js";
import { ownCpuMs } from "./own-usage.js";

const LABEL = "clusterduck.cluster";
const LISTINGS = 20;

type Summaries = Promise<readonly { readonly Id: string }[]>;
type Client = {
  negotiate?(): Promise<void>;
  list(label: string): Summaries;
  inspect(id: string): Promise<unknown>;
};
type Dockerode = new (options: { socketPath: string; version: string }) => {
  listContainers(options: object): Summaries;
  getContainer(id: string): { inspect(): Promise<unknown> };
};

const [socketPath = "", containers, dockerodeBundle] = process.argv.slice(2);
assert.notEqual(socketPath, "", "expected the socket of the mock daemon");

async function loadClient(): Promise<Client> {
  if (dockerodeBundle === undefined) {
    const { DockerApi } = await import("../../../modules/containers/docker-api.js");
    return new DockerApi(socketPath, systemClock, new AbortController().signal);
  }
  const Docker = createRequire(dockerodeBundle)(dockerodeBundle) as Dockerode;
  const docker = new Docker({ socketPath, version: "v1.41" });
  return {
    list: (label) => docker.listContainers({ all: true, filters: { label: [label] } }),
    inspect: (id) => docker.getContainer(id).inspect(),
  };
}

/** A listing inspects every container, as the `docker` source does. */
async function cpuMsPerListing(client: Client): Promise<number> {
  const startMs = ownCpuMs();
  for (let count = 0; count < LISTINGS; count++) {
    const summaries = await client.list(LABEL);
    assert.equal(summaries.length, Number(containers));
    for (const { Id } of summaries) assert.ok(await client.inspect(Id));
  }
  return (ownCpuMs() - startMs) / LISTINGS;
}

function retainedMemory(): NodeJS.MemoryUsage {
  globalThis.gc?.();
  return process.memoryUsage();
}

async function measure(): Promise<void> {
  const before = retainedMemory();
  const startMs = ownCpuMs();
  const client = await loadClient();
  const loadMs = ownCpuMs() - startMs;
  const after = retainedMemory();
  await client.negotiate?.();
  // The first pass warms up.
  await cpuMsPerListing(client);
  const figures = {
    "Load: CPU, ms": loadMs,
    "Load: added heap, MB": (after.heapUsed - before.heapUsed) / 2 ** 20,
    "Load: added RSS, MB": (after.rss - before.rss) / 2 ** 20,
    "Listing: CPU, ms": await cpuMsPerListing(client),
  };
  console.log(JSON.stringify(figures));
}

// Node holds memory for loading this script until its top level has returned.
setImmediate(() => void measure());
