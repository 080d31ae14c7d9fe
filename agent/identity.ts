import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import type { AgentConfig } from "../common/config/schema/agent.js";
import { nodeKey } from "../common/model/node.js";
import { updateTimeoutOf } from "../common/config/proxies/update-timeout.js";
import { networkIdentity } from "../common/net/host-identity.js";
import type { AddressHistory } from "./address-history.js";
import type { ProxyState } from "./proxies/bundle-dispatcher.js";
import { buildDeclaration } from "./sources/declaration.js";
import type { NodeDeclaration } from "./sources/declaration.js";
import type { HelloFields } from "./stream/stream-session.js";

/** Identifies the agent. Constant for the lifetime of the process. */
export type AgentIdentity = {
  readonly id: string;
  /** Random for each start, so that coordinators can detect a restart. */
  readonly bootId: string;
  readonly host: string;
  readonly networkIdentity: string;
  readonly version: string;
};

export function agentIdentity(config: AgentConfig, version: string): AgentIdentity {
  const host = hostname();
  return { id: config.id, bootId: randomUUID(), host, networkIdentity: networkIdentity(), version };
}

/** @param clusterId The installation ID. Empty until a coordinator has welcomed the agent. */
export function buildHello(
  identity: AgentIdentity,
  config: AgentConfig,
  proxies: readonly ProxyState[],
  clusterId: string,
  addresses: AddressHistory,
  declaration: NodeDeclaration = buildDeclaration(config.nodes, []),
): HelloFields {
  const secretValues = new Map(config.nodes.map((node) => [nodeKey(node), node.secretValues]));
  return {
    agentId: identity.id,
    bootId: identity.bootId,
    host: identity.host,
    zone: config.zone,
    labels: { ...config.labels },
    version: identity.version,
    nodes: declaration.nodes.map(({ cluster, addr, attributes, tags = [], isStopped = false }) => ({
      node: { cluster, addr },
      attributes,
      tags: [...tags],
      isStopped,
      secretValues: [...(secretValues.get(nodeKey({ cluster, addr })) ?? [])],
    })),
    hasPartialNodes: declaration.isPartial,
    sourceProblems: [...declaration.problems],
    proxies: proxies.map((proxy) => {
      const target = config.proxies[proxy.balancer];
      return { ...proxy, updateTimeoutMs: target === undefined ? 0 : updateTimeoutOf(target) };
    }),
    addresses: [...addresses.current],
    formerAddresses: [...addresses.former],
    networkIdentity: identity.networkIdentity,
    execChecks: Object.keys(config.execChecks),
    clusterId,
    commands: Object.keys(config.commands),
    serverCommands: Object.entries(config.commands).flatMap(([name, { ports }]) =>
      ports === null ? [] : name,
    ),
  };
}
