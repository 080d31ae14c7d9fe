/** The `docker` source: the labelled containers of the local Docker or Podman. */
import { Wakeup } from "../../common/async/wakeup.js";
import type { DockerSourceConfig } from "../../common/config/schema/sources.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { sourceAddressFor } from "../../common/net/source-address.js";
import { holdsAddress } from "./container-address.js";
import { CLUSTER_LABEL, containerNodes } from "./container-nodes.js";
import type { LabelledContainer } from "./container-nodes.js";
import { DockerApi } from "./docker-api.js";
import type { ContainerDetails } from "./docker-api.js";
import type { NodeListing, SourceContext } from "../../agent/sources/source.js";

/** Listing without an event finds changes whose events were lost, and a daemon that hangs. */
const RELIST_MS = 15_000;
/** The pause after a listing grows with its duration, because a busy host sends events all the time. */
const PAUSE_MIN_MS = 100;
const PAUSE_MAX_MS = 1_000;

/** An event is only a reason to list again. Subscribing comes first, so that no change is missed. */
export async function* watchContainers(
  config: DockerSourceConfig,
  context: SourceContext,
): AsyncGenerator<NodeListing> {
  const { clock, signal } = context;
  const api = new DockerApi(config.socket, clock, signal);
  const changed = new Wakeup();
  const failures: ClusterduckError[] = [];
  await api.negotiate();
  await api.subscribe({
    onEvent: () => changed.wake(),
    onEnd: (error) => {
      failures.push(error);
      changed.wake();
    },
  });
  while (!signal.aborted) {
    const address = config.host ?? (await detectHost(context.coordinators()));
    const startedMs = clock.monotonicMs();
    const containers = await listContainers(api);
    const listingMs = clock.monotonicMs() - startedMs;
    if (failures[0] !== undefined) throw failures[0];
    yield containerNodes(containers, { address, isDetected: config.host === null }, context.previous());
    await clock.sleep(Math.min(PAUSE_MIN_MS + listingMs, PAUSE_MAX_MS), signal);
    const cancel = clock.after(RELIST_MS, () => changed.wake());
    await changed.wait(signal);
    cancel();
  }
}

async function listContainers(api: DockerApi): Promise<readonly LabelledContainer[]> {
  const containers: LabelledContainer[] = [];
  for (const { Id, Names, Labels } of await api.list(CLUSTER_LABEL)) {
    if (Labels?.[CLUSTER_LABEL] === undefined) continue;
    // Names with a second slash are aliases from legacy links.
    const name =
      Names?.map((each) => each.replace(/^\//, "")).find((each) => !each.includes("/")) ?? Id.slice(0, 12);
    const details = await inspectWithNetwork(api, Id).catch((thrown: unknown) => {
      if (thrown instanceof ClusterduckError && thrown.code === "INVALID_ARGUMENT") return thrown;
      throw thrown;
    });
    if (details !== null) containers.push({ name, labels: Labels, details });
  }
  return containers;
}

/** A container in the network mode `container:ID`, as in a Podman pod, has the other container's addresses and ports. */
async function inspectWithNetwork(api: DockerApi, id: string): Promise<ContainerDetails | null> {
  const details = await api.inspect(id);
  const ownerId = /^container:(.+)$/.exec(details?.HostConfig.NetworkMode ?? "")?.[1];
  if (details === null || ownerId === undefined) return details;
  const owner = await api.inspect(ownerId);
  if (owner === null) return details;
  // The addresses are released when their owner stops, even if this container keeps running.
  const { State } = holdsAddress(details) && !holdsAddress(owner) ? owner : details;
  return { ...details, State, HostConfig: owner.HostConfig, NetworkSettings: owner.NetworkSettings };
}

/** This host's address on the route to the first coordinator that is not on loopback, or else a loopback address. */
async function detectHost(coordinators: readonly string[]): Promise<string> {
  const failures: unknown[] = [];
  for (const coordinator of coordinators) {
    try {
      const address = await sourceAddressFor(coordinator);
      if (!isLoopbackHost(address)) return address;
    } catch (thrown) {
      failures.push(thrown);
    }
  }
  if (failures.length === 0) return "127.0.0.1";
  throw new ClusterduckError("UNREACHABLE", messageOf(failures[0]), { hint: "Set host in agent.sources" });
}
