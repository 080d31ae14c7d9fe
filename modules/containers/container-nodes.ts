/** Decides which containers are nodes. Pure. */
import * as z from "zod";
import { line, name as clusterName } from "../../common/config/schema/values.js";
import { reachableHost } from "../../common/config/schema/sources.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { parseAddress } from "../../common/model/address.js";
import { nodeKey } from "../../common/model/node.js";
import type { SourceProblem } from "../../common/model/source-problem.js";
import { isLocalAddress } from "../../common/net/loopback.js";
import { containerAddress, holdsAddress, noAddress, publishedPort } from "./container-address.js";
import type { ContainerDetails } from "./docker-api.js";
import { tagsField } from "../../common/model/tags.js";
import {
  attributesFromLabels,
  labelsUnder,
  parseLabel,
  selectLabels,
  tagsFromLabels,
} from "../../common/config/labels.js";
import type { LabelValues } from "../../common/config/labels.js";
import { withoutProcessState } from "../../agent/sources/source.js";
import type { ListedNode, NodeListing } from "../../agent/sources/source.js";
import { forConsulProvider, traefikDefinitions, traefikPort } from "./traefik-tags.js";

export const CLUSTER_LABEL = "clusterduck.cluster";

export type LabelledContainer = {
  readonly name: string;
  readonly labels: LabelValues;
  /** An error if the daemon could not describe this container. */
  readonly details: ContainerDetails | ClusterduckError;
};

/** This host's address. `isDetected`: it is not from the source's configuration. */
export type OwnHost = { readonly address: string; readonly isDetected: boolean };

const STOPPED = { isRunning: false, isStopped: true } as const;

const portLabel = z
  .string()
  .refine((text) => /^[1-9]\d{0,4}$/.test(text) && Number(text) <= 65_535, "is not a port from 1 to 65535")
  .transform(Number);
const textLabel = line.min(1, "is empty");

/** `startedMs` is negative for a container that has never run. */
type Candidate = {
  readonly node: ListedNode;
  readonly isLive: boolean;
  readonly startedMs: number;
  /** Each message follows the container's name. */
  readonly problems?: readonly Pick<SourceProblem, "message" | "hint">[];
};

/** @param previous The last list. It has the addresses that stopped containers have lost. */
export function containerNodes(
  containers: readonly LabelledContainer[],
  ownHost: OwnHost,
  previous: readonly ListedNode[],
): NodeListing {
  const problems: SourceProblem[] = [];
  const definitions = new Set(
    containers.flatMap(({ labels }) =>
      traefikDefinitions(selectLabels(labels["clusterduck.tag_labels"], labels)),
    ),
  );
  const candidates = containers
    // `compose run` copies the service's labels to a container that runs another command.
    .filter(({ labels }) => labels["com.docker.compose.oneoff"]?.toLowerCase() !== "true")
    .toSorted((left, right) => left.name.localeCompare(right.name))
    .flatMap((container) => {
      const { details, labels } = container;
      const cluster = labels[CLUSTER_LABEL] ?? "";
      const subject = `Container ${JSON.stringify(container.name)}`;
      const inCluster = previous.filter((node) => node.cluster === cluster);
      const before =
        inCluster.find(({ attributes }) => attributes["container"] === container.name) ??
        inCluster.find(({ attributes }) => attributes["instance"] === instanceOf(container));
      if (details instanceof ClusterduckError) {
        const message = `${subject} cannot be inspected: ${details.message}`;
        problems.push({ cluster, message, hint: "Check the daemon's log" });
        return before === undefined
          ? []
          : [{ node: withoutProcessState(before), isLive: false, startedMs: 0 }];
      }
      try {
        const candidate = candidateOf(container, details, { ownHost: ownHost.address, definitions }, before);
        if (candidate === null) return [];
        for (const { message, hint } of candidate.problems ?? [])
          problems.push({ cluster, message: `${subject} ${message}`, hint });
        const { addr } = candidate.node;
        if (ownHost.isDetected && isLocalAddress(addr) && labels["clusterduck.host"] === undefined) {
          const message = `${subject} has the address ${addr}, which other hosts cannot reach`;
          const hint = "Set host in agent.sources to this host's address, or add the label clusterduck.host";
          problems.push({ cluster, message, hint, needsOtherHosts: true });
        }
        return [candidate];
      } catch (thrown) {
        const hint =
          (thrown instanceof ClusterduckError && thrown.hint) ||
          "Correct the label, and recreate the container";
        problems.push({ cluster, message: `${subject} is not a node: ${messageOf(thrown)}`, hint });
        return [];
      }
    });
  const chosen = withoutReplaced(candidates);
  return { nodes: chosen.nodes, problems: [...problems, ...chosen.problems] };
}

/** An identity that stays the same when the container is recreated. */
function instanceOf({ name, labels }: LabelledContainer): string {
  const compose = ["project", "service", "container-number"].map(
    (key) => labels[`com.docker.compose.${key}`],
  );
  return labels["clusterduck.instance"] ?? (compose.includes(undefined) ? name : compose.join("/"));
}

function implicitServiceOf({ name, labels }: LabelledContainer): string {
  const compose = ["service", "project"].map((key) => labels[`com.docker.compose.${key}`]);
  return compose.includes(undefined) ? name : compose.join("-");
}

/** @throws ClusterduckError INVALID_ARGUMENT */
function candidateOf(
  container: LabelledContainer,
  details: ContainerDetails,
  { ownHost, definitions }: { readonly ownHost: string; readonly definitions: ReadonlySet<string> },
  before: ListedNode | undefined,
): Candidate | null {
  const { Status: status, StartedAt: startedAt } = details.State;
  const isLive = holdsAddress(details);
  const startedMs = Date.parse(startedAt);
  // Compose removes the old container before it starts the new one. Meanwhile the node stays, and with it its drain.
  if (!isLive && !(startedMs > 0))
    return before === undefined ? null : { node: { ...before, ...STOPPED }, isLive, startedMs: -1 };

  const ownLabels = labelsUnder("clusterduck.", container.labels);
  const { cluster = "", port, network, host, instance, tag_labels: tagPrefixes, ...rest } = ownLabels;
  parseLabel(CLUSTER_LABEL, cluster, clusterName);
  if (instance !== undefined) parseLabel("clusterduck.instance", instance, textLabel);
  const tagLabels = selectLabels(tagPrefixes, container.labels);
  const labels = {
    port: port === undefined ? undefined : parseLabel("clusterduck.port", port, portLabel),
    network: network === undefined ? undefined : parseLabel("clusterduck.network", network, textLabel),
    host: host === undefined ? undefined : parseLabel("clusterduck.host", host, reachableHost),
    preferredPort: traefikPort(tagLabels),
  };
  const attributes = attributesFromLabels(rest, {
    container: container.name,
    instance: instanceOf(container),
  });
  let addr: string;
  try {
    addr = containerAddress(details, labels, ownHost);
  } catch (thrown) {
    if (isLive) throw thrown;
    if (before === undefined)
      throw noAddress("it is not running, and its address is unknown", "Start the container, or remove it");
    const node = { cluster, addr: before.addr, attributes, ...tagsField(before.tags), ...STOPPED };
    return { node, isLive, startedMs };
  }
  const address = parseAddress(addr);
  const isPublished =
    address.kind === "tcp" && network === undefined && details.HostConfig.NetworkMode !== "host";
  const { labels: translated, problems } = forConsulProvider(tagLabels, {
    definitions,
    implicitService: implicitServiceOf(container),
    outerPort: (inner, protocol) =>
      isPublished ? publishedPort(details, address.host, inner, protocol) : inner,
  });
  const node = { cluster, addr, attributes, ...tagsField(tagsFromLabels(translated)) };
  return isLive
    ? { node: { ...node, isRunning: status !== "paused" }, isLive, startedMs, problems }
    : { node: { ...node, ...STOPPED }, isLive, startedMs };
}

/** A stopped container is replaced by a live or newer one with its instance or address, also of another cluster. */
function withoutReplaced(candidates: readonly Candidate[]): NodeListing {
  const liveAddrs = new Set(candidates.flatMap(({ node, isLive }) => (isLive ? node.addr : [])));
  const byKey = new Map<string, ListedNode>();
  const byInstance = new Map<string, ListedNode>();
  const problems: SourceProblem[] = [];
  const ranked = candidates.toSorted(
    (left, right) =>
      Number(right.isLive) - Number(left.isLive) || (left.isLive ? 0 : right.startedMs - left.startedMs),
  );
  for (const { node, isLive } of ranked) {
    const { cluster, addr, attributes } = node;
    const instance = `${cluster}/${attributes["instance"]}`;
    const sameAddress = byKey.get(nodeKey(node));
    const rival = sameAddress ?? byInstance.get(instance);
    if (!isLive && (rival !== undefined || liveAddrs.has(addr))) continue;
    if (rival !== undefined) {
      const names = [rival, node].map((each) => JSON.stringify(each.attributes["container"])).join(" and ");
      const [shared, label] =
        sameAddress === undefined
          ? [`instance ${JSON.stringify(attributes["instance"])}`, "instance"]
          : [`address ${addr}`, "port"];
      const hint = `Give each container its own clusterduck.${label} label`;
      problems.push({ cluster, message: `Containers ${names} have the same ${shared}`, hint });
    }
    if (sameAddress !== undefined) continue;
    byKey.set(nodeKey(node), node);
    byInstance.set(instance, node);
  }
  return { nodes: [...byKey.values()], problems };
}
