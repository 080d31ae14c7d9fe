import { lookup } from "node:dns/promises";
import { readFile } from "node:fs/promises";
import { isIP } from "node:net";

import { systemClock } from "../../common/async/clock.js";
import { raceDeadline } from "../../common/async/deadline.js";
import { hasCode } from "../file/replace-file.js";

/*
 * nginx refuses its whole configuration for one server whose name nobody knows. Such a line waits behind one that nobody
 * is sent to, until the name is known. A name that could not be asked for just now is not unknown: there nginx's word
 * counts, and it keeps what it has.
 */

/** Parsed back from files that released versions wrote, so the text must not change. */
const WAITING = "server 127.0.0.1:1 down; # unknown to this host: ";
const SERVER = /^([ \t]*)(server ([A-Za-z0-9_][\w.-]*):\d+[ ;].*)$/gm;
/** No change waits longer for an answer. */
const PATIENCE_MS = 2_000;

/** The names in a text that are certainly unknown here. */
export async function unknownNamesIn(text: string): Promise<ReadonlySet<string>> {
  const names = new Set([...text.matchAll(SERVER)].map(([, , , name = ""]) => name));
  const asked = [...names]
    .filter((name) => isIP(name) === 0)
    .map((name) =>
      lookup(name).then(
        () => [],
        (thrown: unknown) => (hasCode(thrown, "ENOTFOUND") ? [name] : []),
      ),
    );
  const unknown = await Promise.all(asked.map((each) => raceDeadline(systemClock, PATIENCE_MS, each, [])));
  return new Set(unknown.flat());
}

export function withoutNames(text: string, unknown: ReadonlySet<string>): string {
  return text.replaceAll(SERVER, (line, indentation: string, server: string, name: string) =>
    unknown.has(name) ? `${indentation}${WAITING}${server}` : line,
  );
}

export function withNames(text: string): string {
  return text.replaceAll(WAITING, "");
}

/** Which servers of a file wait, for people; empty when none does. */
export async function waitingIn(path: string): Promise<string> {
  const text = await readFile(path, "utf8").catch(() => "");
  const servers = text.split(WAITING).slice(1);
  if (servers.length === 0) return "";
  const names = servers.slice(0, 3).map((rest) => /^server ([^ ;]+)/.exec(rest)?.[1]);
  return `nginx is running without ${names.join(", ")}${servers.length > 3 ? ", …" : ""}: host name not found on this host`;
}
