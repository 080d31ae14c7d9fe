import type { Address } from "../../../common/model/address.js";
import { formatAddress } from "../../../common/model/address.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import { PROXY_RULES } from "../../../common/config/proxies/proxy-rules.js";
import { booleanOf, commentOf, integerOf, warnInvalid, type Warn } from "../attribute-values.js";
import type { NodeSlice } from "../balancer-view.js";

/** nginx refuses a comment that does not fit its read buffer of 4,096 bytes. */
export const LINE_BYTES_MAX = 4_000;

const UNSUPPORTED = PROXY_RULES.nginx.attributes;
const COUNT_MAX = 10_000_000;
/** Whole seconds or larger units: `10s`, `2m`, `30`. */
const TIME = /^\d{1,7}[smhd]?$/;

/**
 * Renders one `server` line. Open source nginx cannot drain, so a draining node is `down` too. Its requests and
 * sessions continue until the old worker exits.
 */
export function nginxServerLine(
  node: NodeSlice,
  address: Address,
  backups: { readonly isAllowed: boolean; readonly active: string | null },
  warn: Warn,
): string {
  const { attributes, place } = node;
  const weight = countOf(attributes, "weight", warn, 65_535);
  const maxConns = countOf(attributes, "max_conns", warn);
  const maxFails = countOf(attributes, "max_fails", warn);
  const failTimeout = timeOf(attributes, "fail_timeout", warn);
  const isBackup = flagOf(attributes, "backup", warn);
  // Enable only one backup at a time, as HAProxy does. Otherwise writes would be split between them.
  const isIdleBackup = isBackup && backups.isAllowed && node.addr !== backups.active;
  const isDown =
    isIdleBackup ||
    [flagOf(attributes, "down", warn), flagOf(attributes, "drain", warn)].includes(true) ||
    place !== "in" ||
    weight === 0;
  if (isBackup && !backups.isAllowed)
    warn(
      'attribute "backup" is ignored: nginx does not support it with this algorithm, or when all nodes are backups',
    );
  for (const name in attributes) {
    // Whether `ssl` applies depends on the frontend, which reports it.
    const unsupported = name !== "ssl" && Object.hasOwn(UNSUPPORTED, name) ? UNSUPPORTED[name] : undefined;
    if (unsupported !== undefined && attributes[name] !== false)
      warn(`attribute "${name}" ${unsupported.warning}`);
  }

  const parts = [`server ${formatAddress(address)}`];
  if (weight !== null && weight > 0) parts.push(`weight=${weight}`);
  if (maxConns !== null && maxConns > 0) parts.push(`max_conns=${maxConns}`);
  // By default, one failed request would disable a server for 10 s, even the last one. See `withPassiveChecks`.
  parts.push(`max_fails=${maxFails ?? (failTimeout === null ? 0 : 1)}`);
  if (failTimeout !== null) parts.push(`fail_timeout=${failTimeout}`);
  if (isBackup && backups.isAllowed) parts.push("backup");
  if (isDown) parts.push("down");
  const comment = commentOf(attributes["comment"], warn);
  return comment === null ? `${parts.join(" ")};` : `${parts.join(" ")}; # ${comment}`;
}

export function isBackup({ attributes }: NodeSlice): boolean {
  return booleanOf(attributes["backup"] ?? false) === true;
}

function countOf(attributes: NodeAttributes, name: string, warn: Warn, max = COUNT_MAX): number | null {
  const value = attributes[name];
  if (value === undefined) return null;
  const count = integerOf(value);
  if (count !== null && count >= 0 && count <= max) return count;
  return warnInvalid(name, value, `an integer from 0 to ${max}`, warn);
}

function timeOf(attributes: NodeAttributes, name: string, warn: Warn): string | null {
  const value = attributes[name];
  if (value === undefined) return null;
  if (TIME.test(String(value))) return String(value);
  return warnInvalid(name, value, 'a duration in whole seconds, minutes, hours or days, such as "10s"', warn);
}

function flagOf(attributes: NodeAttributes, name: string, warn: Warn): boolean {
  const value = attributes[name];
  if (value === undefined) return false;
  return booleanOf(value) ?? warnInvalid(name, value, "true or false", warn) ?? false;
}
