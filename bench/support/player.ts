/** An agent of bench/fleet.ts, whether it is played or simulated. */
import type { Introduction } from "../../agent/identity.js";
import type { NodeRef } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import type { KeyPair } from "../../common/tls/issue.js";
import { VERSION } from "../../common/version.js";
import { PASSED, aReport } from "../../test/support/decision-fixtures.js";

export type Player = {
  readonly id: string;
  readonly tls: KeyPair;
  /** A loopback address of its own, which its connections come from. */
  readonly host: string;
  readonly nodes: readonly NodeRef[];
};

export type PlayersOrder = {
  readonly coordinators: readonly string[];
  readonly agents: readonly Player[];
  readonly everyMs: number;
  readonly heartbeatMs: number;
};

/** By coordinator, in the order that was given. */
export type PlayersTold = readonly number[];

export function helloOf({ id, nodes }: Pick<Player, "id" | "nodes">): Introduction {
  return {
    ...{ agentId: id, bootId: id, host: id, zone: "", labels: {}, version: VERSION, networkIdentity: id },
    nodes: nodes.map((node) => ({ node, attributes: {} })),
    ...{ proxies: [], addresses: [], execChecks: [], clusterId: "", commands: [], serverCommands: [] },
    ...{ answersSentinel: false, answersDiscovery: true },
    formerAddresses: [],
  };
}

/** All are well. */
export function reportsOf(
  nodes: readonly NodeRef[],
  nowMs: number,
  consecutive: number,
): ObservationReport[] {
  return nodes.map((node) => aReport(node, PASSED, nowMs, { check: "tcp", consecutive }));
}
