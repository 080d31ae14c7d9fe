/** An agent of test/bench/fleet.ts, run by agent-emulator.ts or simulated-agents.ts. */
import type { HelloFields } from "../../../agent/stream/stream-session.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { ObservationReport } from "../../../common/model/observation.js";
import type { KeyPair } from "../../../common/tls/issue.js";
import { VERSION } from "../../../common/version.js";
import { PASSED, aReport } from "../../support/decision-fixtures.js";

/** Limits concurrent TLS handshakes. Thousands in one process would delay the heartbeats of connected agents. */
export const HANDSHAKES_MAX = 128;

export type FleetAgent = {
  readonly id: string;
  readonly tls: KeyPair;
  /** The agent's own loopback address, used as the source of its connections. */
  readonly host: string;
  readonly nodes: readonly NodeRef[];
};

export type FleetAgentsOptions = {
  readonly coordinators: readonly string[];
  readonly agents: readonly FleetAgent[];
  readonly everyMs: number;
  readonly heartbeatMs: number;
};

/** The number of connected agents per coordinator, in the order of `coordinators`. */
export type ConnectionCounts = readonly number[];

export function fleetHelloOf({ id, nodes }: Pick<FleetAgent, "id" | "nodes">): HelloFields {
  return {
    agentId: id,
    bootId: id,
    host: id,
    zone: "",
    labels: {},
    version: VERSION,
    networkIdentity: id,
    nodes: nodes.map((node) => ({ node, attributes: {} })),
    proxies: [],
    addresses: [],
    execChecks: [],
    clusterId: "",
    commands: [],
    serverCommands: [],
    answersSentinel: false,
    answersDiscovery: true,
    formerAddresses: [],
  };
}

/** A passed check for every node. */
export function passedReportsOf(
  nodes: readonly NodeRef[],
  nowMs: number,
  consecutive: number,
): ObservationReport[] {
  return nodes.map((node) => aReport(node, PASSED, nowMs, { check: "tcp", consecutive }));
}
