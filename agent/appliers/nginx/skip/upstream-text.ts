/** Reads the checked servers of a generated nginx file, and marks those that this host skips or takes back. Pure. */
import * as z from "zod";

import type { CheckConfig } from "../../../../common/config/checks/index.js";
import { usesTrafficPort } from "../../../../common/config/node-checks.js";
import {
  CHECK_COMMENT,
  CHECK_PORT_COMMENT,
  LAST_RESORT_COMMENT,
} from "../../../../common/config/proxies/lines/nginx-check-comments.js";
import { tryOr } from "../../../../common/errors.js";
import {
  MAY_RETURN_COMMENT,
  recoveryIntervalMs,
} from "../../../../common/config/proxies/lines/may-return.js";
import { nodeKey, type NodeRef } from "../../../../common/model/node.js";
import { parseStateFile } from "../../file/applier-state.js";
import { replaceServerLines } from "../../replace-server-lines.js";

export type CheckedServer = {
  readonly key: string;
  readonly node: NodeRef;
  readonly check: CheckConfig;
  readonly isInRotation: boolean;
  readonly isBackup: boolean;
  /** Out of rotation, but this host may take it back. */
  readonly mayReturn: boolean;
  /** Skipped if it is in rotation, and otherwise taken back. */
  readonly isMarked: boolean;
};

export const UPSTREAM = /^[ \t]*upstream[ \t]+(\S+)[ \t]*\{\n(?:(?![ \t]*\}).*\n)*/gm;
export const SERVER = /^([ \t]*)server ([^ ;]+)( [^;]*)?;/;
const PASSIVE_CHECK = /^[ \t]*server [^;]*( max_fails=\d+ fail_timeout=\w+);/m;
/** Stands for a server whose host name does not resolve. */
const PLACEHOLDER = "127.0.0.1:1";

/* Parsed back from files on disk, so these texts must not change. */
const CHANGED = " #\tchanged by this host's check from: ";
const ADDED = " #\tadded by this host's check";

/** Among the last resorts, a skipped server gets this much less traffic than the others. */
const PREFERENCE = 1_000;
/** A request reaches a skipped server only after it has tried the others, and their last resorts. */
const MORE_TRIES = "proxy_next_upstream_tries 10;";
const USUAL_TRIES = /^ {2}(proxy_next_upstream_tries 4;)/m;

const checkSchema = z.object({
  cluster: z.string(),
  type: z.enum(["http", "tcp"]),
  everyMs: z.number().min(10),
  timeoutMs: z.number().positive(),
  fall: z.int().positive(),
  options: z.record(z.string(), z.json()),
  trafficProxyProtocol: z.literal("v1").optional(),
});

/** The servers of each upstream that has a check. */
export function checkedUpstreamsOf(text: string): readonly (readonly CheckedServer[])[] {
  return [...text.matchAll(UPSTREAM)]
    .map(([block]) => [...serversOf(block.split("\n")).values()])
    .filter((servers) => servers.length > 0);
}

/** By line number. The user's own `server` lines come before the check, and are left alone. */
function serversOf(lines: readonly string[]): ReadonlyMap<number, CheckedServer> {
  const servers = new Map<number, CheckedServer>();
  const ports = new Map<string, string>();
  let shared: z.infer<typeof checkSchema> | null = null;
  for (const [at, marked] of lines.entries()) {
    const line = originalOf(marked).trim();
    if (line.startsWith(CHECK_COMMENT))
      shared = parseStateFile(checkSchema, line.slice(CHECK_COMMENT.length));
    if (line.startsWith(CHECK_PORT_COMMENT)) {
      const [addr = "", port = ""] = line.slice(CHECK_PORT_COMMENT.length).split(" ");
      ports.set(addr, port);
    }
    const [, , addr = PLACEHOLDER, parameters = ""] = SERVER.exec(line) ?? [];
    if (shared === null || addr === PLACEHOLDER || ports.get(addr) === "none" || isLastResort(line)) continue;
    const node = { cluster: shared.cluster, addr };
    servers.set(at, {
      key: nodeKey(node),
      node,
      check: checkOf(shared, addr, ports.get(addr)),
      isInRotation: !parameters.includes(" down"),
      isBackup: parameters.includes(" backup"),
      mayReturn: line.endsWith(MAY_RETURN_COMMENT),
      isMarked: marked.includes(CHANGED),
    });
  }
  return servers;
}

function checkOf(shared: z.infer<typeof checkSchema>, addr: string, port: string | undefined): CheckConfig {
  const { type, everyMs, timeoutMs, fall, trafficProxyProtocol } = shared;
  const options = port === undefined ? shared.options : { ...shared.options, port: Number(port) };
  const failingEveryMs = recoveryIntervalMs(everyMs);
  const check = { id: type, type, options, everyMs, failingEveryMs, timeoutMs, fall, rise: 1 };
  return trafficProxyProtocol !== undefined && tryOr(() => usesTrafficPort(check, addr), false)
    ? { ...check, trafficProxyProtocol }
    : check;
}

/**
 * Marks the servers that `choose` returns for each upstream, and no others. A server that is skipped or may return
 * remains a backup, because the file outlives an agent that stops: nginx must find it if it recovers and the others fail.
 */
export function withSkipMarks(
  text: string,
  choose: (servers: readonly CheckedServer[]) => ReadonlySet<string>,
): string {
  const marked = withoutSkipMarks(text).replaceAll(UPSTREAM, (block) => {
    const lines = block.split("\n");
    const servers = serversOf(lines);
    const chosen = choose([...servers.values()]);
    if (chosen.size === 0 && !block.includes(MAY_RETURN_COMMENT)) return block;
    const isChosen = (at: number): boolean => chosen.has(servers.get(at)?.key ?? "");
    const addresses = new Set(lines.map((_, at) => (isChosen(at) ? servers.get(at)?.node.addr : null)));
    const hasBackup = lines.some((line) => /^[ \t]*server\s[^;]*\sbackup\b(?! down)/.test(line));
    const hasLastResorts = block.includes(LAST_RESORT_COMMENT);
    const passiveCheck = hasLastResorts ? PASSIVE_CHECK.exec(block)?.[1] : undefined;
    const added: string[] = [];
    const [opening, ...rest] = lines.map((line, at) => {
      const [, indentation, addr, parameters = ""] = SERVER.exec(line) ?? [];
      const server = `${indentation}server ${addr}`;
      const weight = Number(/ weight=(\d+)/.exec(parameters)?.[1] ?? 1) * PREFERENCE;
      const lastResort = `${server} weight=${weight} max_fails=0 backup;`;
      if (servers.get(at)?.mayReturn) {
        const enabled = server + parameters.replace(" down", "");
        if (isChosen(at)) {
          // Unless it is checked like the others, it gets all traffic when bad requests fail their checks.
          if (hasLastResorts) added.push(lastResort + ADDED);
          return `${enabled.replace(" max_fails=0", (none) => passiveCheck ?? none)};${CHANGED}${line.trimStart()}`;
        }
        if (!hasBackup || hasLastResorts) added.push(`${enabled} backup;${ADDED}`);
      } else if (isChosen(at)) {
        if (!hasBackup) added.push(`${server}${parameters} backup;${ADDED}`);
        return `${server}${parameters} down;${CHANGED}${line.trimStart()}`;
      }
      if (!isLastResort(line) || addr === PLACEHOLDER || addresses.has(addr)) return line;
      return `${lastResort}${CHANGED}${line.trimStart()}`;
    });
    // nginx rejects `backup` only after `hash` or `random`. Both fall back to round robin, which uses backups.
    return [opening, ...added, ...rest].join("\n");
  });
  return hasMarks(marked) ? marked.replace(USUAL_TRIES, `  ${MORE_TRIES}${CHANGED}$1`) : marked;
}

export function withoutSkipMarks(text: string): string {
  if (!hasMarks(text)) return text;
  return text
    .split("\n")
    .filter((line) => !line.endsWith(ADDED))
    .map(originalOf)
    .join("\n");
}

/** `replaceServerLines` for unmarked files. The last good one may have a method that forbids the last resorts. */
export function replaceUpstreamServers(lastGood: string, wanted: string): string {
  return replaceServerLines(lastGood, wanted, UPSTREAM).replaceAll(UPSTREAM, (block) => {
    if (!block.includes(LAST_RESORT_COMMENT) || !/^[ \t]*(hash|ip_hash|random)\b/m.test(block)) return block;
    const lines = block.split("\n").filter((line) => !isLastResort(line));
    return lines.map((line) => line.replace(/ max_fails=\d+/, " max_fails=0")).join("\n");
  });
}

function hasMarks(text: string): boolean {
  return text.includes(CHANGED) || text.includes(ADDED);
}

function originalOf(line: string): string {
  const at = line.indexOf(CHANGED);
  return at < 0 ? line : line.slice(0, line.search(/\S/)) + line.slice(at + CHANGED.length);
}

function isLastResort(line: string): boolean {
  return line.endsWith(LAST_RESORT_COMMENT);
}
