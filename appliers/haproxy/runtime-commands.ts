/* Plans the runtime API commands that bring HAProxy's servers to the wanted state. Pure. */
import ipaddr from "ipaddr.js";

import type { OwnedServer } from "../file/driver.js";
import { serverKey } from "./runtime-state.js";
import type { RunningProxy } from "./runtime-state.js";

export type RemovalPlan = {
  /** Disable or drain servers. They are safe to send without reading the running state first. */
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
  const disable = (server: OwnedServer): void => {
    commands.push(disableCommand(server));
    if (server.isBound === true) toDisconnect.push(server);
  };
  for (const server of wanted) {
    const key = serverKey(server);
    const previous = unmatched.get(key);
    unmatched.delete(key);
    if (previous === undefined || previous.isDisabled) continue;
    if (server.isDisabled) disable(server);
    else if (server.weight === 0 && previous.weight !== 0) commands.push(`set server ${key} weight 0`);
  }
  const removed = [...unmatched.values()];
  for (const server of removed) if (!server.isDisabled) disable(server);
  return { commands, removed, toDisconnect };
}

/** Disables the removed servers that the running worker still uses. */
export function disableRemoved(removed: readonly OwnedServer[], running: RunningProxy): readonly string[] {
  return removed
    .filter((server) => running.servers.get(serverKey(server))?.isDisabled === false)
    .map(disableCommand);
}

export type RuntimePlan = {
  /** Removals first: nothing new may reach a demoted server after its successor opened. */
  readonly commands: readonly string[];
  /** What no command mends: servers that are missing or elsewhere, weights without a known value. */
  readonly obstacles: readonly string[];
};

/** What would bring the running worker to the wanted servers. Pure. */
export function planRuntime(wanted: readonly OwnedServer[], running: RunningProxy): RuntimePlan {
  const removals: string[] = [];
  const returns: string[] = [];
  const obstacles: string[] = [];
  for (const server of wanted) {
    const key = serverKey(server);
    const now = running.servers.get(key);
    if (now === undefined) {
      obstacles.push(`server ${key} is missing from the running HAProxy`);
      continue;
    }
    const place = placeOf(server.address);
    if (place !== null && place.port !== now.port) {
      obstacles.push(`server ${key} has a different port in the running HAProxy`);
      continue;
    }
    // As text first: to read twenty thousand addresses takes a tenth of a second.
    const ip = place === null || place.ip === now.host ? null : ipOf(place.ip);
    const hasMoved = ip !== null && ip !== ipOf(now.host);
    if (hasMoved) {
      const move = `set server ${key} addr ${ip}`;
      // Clients that stay with a server would stay with whoever has its old address.
      const isFenced = server.isBound === true && !now.isDisabled;
      removals.push(...(isFenced ? [disableCommand(server), move] : [move]));
      if (isFenced && !server.isDisabled) removals.push(`set server ${key} state ready`);
    }
    const weight = server.weight ?? now.initialWeight;
    if (server.weight === null && now.initialWeight === 0) {
      obstacles.push(`server ${key} was started with weight 0`);
    } else if (weight !== now.weight) {
      (weight === 0 ? removals : returns).push(`set server ${key} weight ${weight}`);
    }
    if (server.isDisabled && !now.isDisabled) removals.push(disableCommand(server));
    if (server.isDisabled) continue;
    const isReturning = now.isDisabled || now.isDraining;
    if (isReturning) returns.push(`set server ${key} state ready`);
    // What its agent said before counts no more; if it is still there, it says it again.
    if ((isReturning && now.hasAgent) || running.orphans.has(key)) returns.push(`set server ${key} agent up`);
  }
  return { commands: [...removals, ...returns], obstacles };
}

/** Null for names, which HAProxy resolves, and for sockets. The address as it is spelt. */
function placeOf(address: string): { readonly ip: string; readonly port: number } | null {
  const match = /^(?:\[([^\]]+)\]|([\d.]+)):(\d+)$/.exec(address);
  return match === null ? null : { ip: match[1] ?? match[2] ?? "", port: Number(match[3]) };
}

/** The usual spelling; null for what is none. */
function ipOf(text: string): string | null {
  return ipaddr.isValid(text) ? ipaddr.parse(text).toString() : null;
}

function disableCommand(server: OwnedServer): string {
  return `set server ${serverKey(server)} state maint`;
}
