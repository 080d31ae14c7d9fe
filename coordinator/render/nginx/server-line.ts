import type { Address } from "../../../common/model/address.js";
import { formatAddress } from "../../../common/model/address.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import { PROXY_RULES } from "../../../common/config/proxy-rules.js";
import { booleanOf, integerOf } from "../attribute-values.js";
import type { NodeSlice } from "../balancer-view.js";
import { hasControlCharacter } from "../text.js";

const LACKED = PROXY_RULES.nginx.attributes;
const COUNT_MAX = 10_000_000;
/** Whole seconds or larger units: `10s`, `2m`, `30`. */
const TIME = /^\d{1,7}[smhd]?$/;

/**
 * One `server` line of an upstream. Open source nginx can only take a server out, so one that drains is `down` as well:
 * the requests it has go on, and so do its sessions until the old worker ends.
 */
export function serverLine(
  node: NodeSlice,
  address: Address,
  backups: { readonly mayBe: boolean; readonly next: string | null },
  warn: (problem: string) => void,
): string {
  const { attributes, place } = node;
  const weight = countOf(attributes, "weight", warn, 65_535);
  const maxConns = countOf(attributes, "max_conns", warn);
  const maxFails = countOf(attributes, "max_fails", warn);
  const failTimeout = timeOf(attributes, "fail_timeout", warn);
  const isBackup = flagOf(attributes, "backup", warn);
  // HAProxy asks one backup and no other: several that take writes would each have a part of them.
  const isSpare = isBackup && backups.mayBe && node.addr !== backups.next;
  const isDown =
    isSpare ||
    [flagOf(attributes, "down", warn), flagOf(attributes, "drain", warn)].includes(true) ||
    place !== "in" ||
    weight === 0;
  if (isBackup && !backups.mayBe)
    warn(
      'attribute "backup" is ignored: nginx does not support it with this algorithm, or when all nodes are backups',
    );
  for (const name in attributes) {
    // Whether `ssl` applies depends on the frontend, which reports it.
    const lacked = name !== "ssl" && Object.hasOwn(LACKED, name) ? LACKED[name] : undefined;
    if (lacked !== undefined && attributes[name] !== false) warn(`attribute "${name}" ${lacked.warning}`);
  }

  const parts = [`server ${formatAddress(address)}`];
  if (weight !== null && weight > 0) parts.push(`weight=${weight}`);
  if (maxConns !== null && maxConns > 0) parts.push(`max_conns=${maxConns}`);
  // With nginx's own default one failed request would take a server out for ten seconds, the last one too.
  parts.push(`max_fails=${maxFails ?? (failTimeout === null ? 0 : 1)}`);
  if (failTimeout !== null) parts.push(`fail_timeout=${failTimeout}`);
  if (isBackup && backups.mayBe) parts.push("backup");
  if (isDown) parts.push("down");
  const comment = attributes["comment"];
  if (typeof comment !== "string" || comment === "") return `${parts.join(" ")};`;
  if (!hasControlCharacter(comment)) return `${parts.join(" ")}; # ${comment}`;
  warn(`attribute "comment" is ignored: it contains a control character`);
  return `${parts.join(" ")};`;
}

export function isBackup({ attributes }: NodeSlice): boolean {
  return booleanOf(attributes["backup"] ?? false) === true;
}

type Warn = (problem: string) => void;

function countOf(attributes: NodeAttributes, name: string, warn: Warn, max = COUNT_MAX): number | null {
  const value = attributes[name];
  if (value === undefined) return null;
  const count = integerOf(value);
  if (count !== null && count >= 0 && count <= max) return count;
  return refuse(name, value, `an integer from 0 to ${max}`, warn);
}

function timeOf(attributes: NodeAttributes, name: string, warn: Warn): string | null {
  const value = attributes[name];
  if (value === undefined) return null;
  if (TIME.test(String(value))) return String(value);
  return refuse(name, value, 'a duration in whole seconds, minutes, hours or days, such as "10s"', warn);
}

function flagOf(attributes: NodeAttributes, name: string, warn: Warn): boolean {
  const value = attributes[name];
  if (value === undefined) return false;
  return booleanOf(value) ?? refuse(name, value, "true or false", warn) ?? false;
}

function refuse(name: string, value: string | number | boolean, expected: string, warn: Warn): null {
  warn(`attribute "${name}" is ignored: got ${JSON.stringify(value)}, expected ${expected}`);
  return null;
}
