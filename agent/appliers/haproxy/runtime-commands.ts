/* Plans the runtime API commands that bring HAProxy's servers to the wanted state. Pure. */
import ipaddr from "ipaddr.js";

import { checkedBackendOf, isCheckedBackend } from "../../../common/model/checked-backend.js";
import type { OwnedServer } from "../file/driver.js";
import { serverKey } from "./runtime-state.js";
import type { RunningProxy } from "./runtime-state.js";

export type RemovalPlan = {
  /** Commands that disable or drain servers. They are safe to send without reading the running state first. */
  readonly commands: readonly string[];
  /** Servers that are not in the new file. */
  readonly removed: readonly OwnedServer[];
  /** Servers that the commands disable and whose client connections must be closed. */
  readonly toDisconnect: readonly OwnedServer[];
};

/** Compares the new file's servers with the previous file's, to find those that must stop receiving traffic. */
export function planRemovals(wanted: readonly OwnedServer[], before: readonly OwnedServer[]): RemovalPlan {
  const unmatched = new Map(before.map((server) => [serverKey(server), server]));
  const commands: string[] = [];
  const toDisconnect: OwnedServer[] = [];
  const stillServed = new Set<string>();
  const disable = (server: OwnedServer): void => {
    commands.push(...disableCommands(server));
    if (server.hasPinnedClients === true) toDisconnect.push(server);
  };
  for (const server of wanted) {
    const key = serverKey(server);
    const previous = unmatched.get(key);
    unmatched.delete(key);
    if (previous === undefined || previous.isDisabled) continue;
    // First, because disabling the original server moves the traffic to the copy.
    if (server.mayReturn && !previous.mayReturn) commands.unshift(`set server ${key} health down`);
    if (server.isDisabled) disable(server);
    else if (server.weight === 0 && previous.weight !== 0) commands.push(`set server ${key} weight 0`);
    else if (server.weight !== 0 && !server.mayReturn) stillServed.add(server.backend);
  }
  const removed = [...unmatched.values()];
  for (const server of removed)
    if (!server.isDisabled && (server.hasPinnedClients === true || stillServed.has(server.backend)))
      disable(server);
  return { commands, removed, toDisconnect };
}

/**
 * Disables the removed servers that the running worker still uses. If all their successors need a reload, they serve until
 * then, except for pinned clients, whose writes could be lost.
 */
export function disableRemoved(
  removed: readonly OwnedServer[],
  wanted: readonly OwnedServer[],
  running: RunningProxy,
): readonly string[] {
  const successors =
    removed.length === 0
      ? []
      : wanted.filter((each) => !each.isDisabled && !each.mayReturn && each.weight !== 0);
  const awaitingReload = new Set(successors.map(({ backend }) => backend));
  for (const server of successors)
    if (running.servers.has(serverKey(server))) awaitingReload.delete(server.backend);
  return removed
    .filter((server) => server.hasPinnedClients === true || !awaitingReload.has(server.backend))
    .filter((server) => running.servers.get(serverKey(server))?.isDisabled === false)
    .flatMap(disableCommands);
}

export type RuntimePlan = {
  /** Removals come first, so that a demoted server gets no new traffic once its successor is enabled. */
  readonly commands: readonly string[];
  /** Differences that need a reload: a missing server, another port, or an unknown default weight. */
  readonly reloadReasons: readonly string[];
};

/** Compares the wanted servers with those of the running worker. */
export function planRuntime(wanted: readonly OwnedServer[], running: RunningProxy): RuntimePlan {
  const removals: string[] = [];
  const additions: string[] = [];
  const reloadReasons: string[] = [];
  for (const server of wanted) {
    const key = serverKey(server);
    const actual = running.servers.get(key);
    if (actual === undefined) {
      reloadReasons.push(`server ${key} is missing from the running HAProxy`);
      continue;
    }
    const address = splitIpAndPort(server.address);
    if (address !== null && address.port !== actual.port) {
      reloadReasons.push(`server ${key} has a different port in the running HAProxy`);
      continue;
    }
    // Compare as text first, because parsing 20,000 addresses takes 0.1 s.
    const ip = address === null || address.ip === actual.host ? null : normalizeIp(address.ip);
    const hasMoved = ip !== null && ip !== normalizeIp(actual.host);
    if (hasMoved) {
      const move = `set server ${key} addr ${ip}`;
      // Disable the server during the move, or its clients would stay connected to the old address.
      const mustDisconnect = server.hasPinnedClients === true && !actual.isDisabled;
      removals.push(...(mustDisconnect ? [...disableCommands(server), move] : [move]));
      if (mustDisconnect && !server.isDisabled) removals.push(`set server ${key} state ready`);
    }
    const weight = server.weight ?? actual.initialWeight;
    if (server.weight === null && actual.initialWeight === 0) {
      reloadReasons.push(`server ${key} was started with weight 0`);
    } else if (weight !== actual.weight) {
      (weight === 0 ? removals : additions).push(`set server ${key} weight ${weight}`);
    }
    if (server.isDisabled && !actual.isDisabled) removals.push(...disableCommands(server));
    if (server.isDisabled) continue;
    // Undoing the "drain" of another program's agent check would send the server traffic until the next response.
    const mayDrainItself = actual.hasAgent && server.queriesDuckAgent !== true;
    const isReturning = actual.isDisabled || (actual.isDraining && !mayDrainItself);
    if (isReturning) additions.push(...enableCommands(server, running));
    // Clear a stale "down" from the agent check. If it still applies, the agent reports it again.
    if ((isReturning && actual.hasAgent) || running.staleAgentDown.has(key))
      additions.push(`set server ${key} agent up`);
  }
  return { commands: [...removals, ...additions], reloadReasons };
}

/** Splits `IP:PORT`. Null for host names, which HAProxy resolves itself, and for Unix sockets. */
function splitIpAndPort(address: string): { readonly ip: string; readonly port: number } | null {
  const match = /^(?:\[([^\]]+)\]|([\d.]+)):(\d+)$/.exec(address);
  return match === null ? null : { ip: match[1] ?? match[2] ?? "", port: Number(match[3]) };
}

function normalizeIp(text: string): string | null {
  return ipaddr.isValid(text) ? ipaddr.parse(text).toString() : null;
}

/** The coordinators' decision replaces the result of HAProxy's last check, but does not show that this host can reach the server. */
export function enableCommands(server: OwnedServer, running: RunningProxy): readonly string[] {
  const key = serverKey(server);
  const copy = running.servers.get(serverKey({ ...server, backend: checkedBackendOf(server.backend) }));
  return [
    // A server leaves maintenance as healthy, so it must drain until it is marked down.
    ...(server.mayReturn ? [`set server ${key} state drain`, `set server ${key} health down`] : []),
    `set server ${key} state ready`,
    ...(copy?.isDown && !copy.isDisabled && !copy.isUnreachable
      ? [`set server ${serverKey(copy)} health up`]
      : []),
  ];
}

function disableCommands(server: OwnedServer): readonly string[] {
  const key = serverKey(server);
  // In other backends, `on-marked-down` closes the connections.
  const mustClose = server.hasPinnedClients === true && isCheckedBackend(server.backend);
  return [`set server ${key} state maint`, ...(mustClose ? [`shutdown sessions server ${key}`] : [])];
}
