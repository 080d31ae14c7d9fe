import { lookup } from "node:dns/promises";
import { isIP } from "node:net";

import { systemClock } from "../../../common/async/clock.js";
import { raceDeadline } from "../../../common/async/deadline.js";
import { hasCode } from "../../../common/errors.js";
import { readOrEmpty } from "../../../common/system/read-or-empty.js";

/*
 * nginx rejects its whole configuration if one server's host name does not resolve. Such a line is commented out behind
 * a placeholder until it does. After a temporary DNS failure the line stays, and nginx decides.
 */

/** Parsed back from files that released versions wrote, so the text must not change. */
const PLACEHOLDER = "server 127.0.0.1:1 down; # unknown to this host: ";
/** A node's comment may contain the same text. */
const PLACED = new RegExp(`${PLACEHOLDER}(?<=^[ \\t]*${PLACEHOLDER})`, "gm");
const SERVER = /^([ \t]*)(server ([A-Za-z0-9_][\w.-]*):\d+[ ;].*)$/gm;
const TIMEOUT_MS = 2_000;

/** The server host names in `text` that definitely do not exist (ENOTFOUND). */
export async function findUnresolved(text: string): Promise<ReadonlySet<string>> {
  const names = new Set([...text.matchAll(SERVER)].map(([, , , name = ""]) => name));
  const lookups = [...names]
    .filter((name) => isIP(name) === 0)
    .map((name) =>
      lookup(name).then(
        () => [],
        (thrown: unknown) => (hasCode(thrown, "ENOTFOUND") ? [name] : []),
      ),
    );
  const unresolved = await Promise.all(
    lookups.map((each) => raceDeadline(systemClock, TIMEOUT_MS, each, [])),
  );
  return new Set(unresolved.flat());
}

export function disableNames(text: string, unresolved: ReadonlySet<string>): string {
  return text.replaceAll(SERVER, (line, indentation: string, server: string, name: string) =>
    unresolved.has(name) ? `${indentation}${PLACEHOLDER}${server}` : line,
  );
}

export function restoreNames(text: string): string {
  return text.replaceAll(PLACED, "");
}

/** An error that lists the commented-out servers of a file, or empty. */
export async function readDnsError(path: string): Promise<string> {
  const text = await readOrEmpty(path);
  const servers = [
    ...new Set(
      text
        .split(PLACED)
        .slice(1)
        .map((rest) => /^server ([^ ;]+)/.exec(rest)?.[1]),
    ),
  ];
  if (servers.length === 0) return "";
  const names = servers.slice(0, 3);
  return `nginx is running without ${names.join(", ")}${servers.length > 3 ? ", …" : ""}: host name not found on this host`;
}
