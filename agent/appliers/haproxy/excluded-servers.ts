import { isCheckedBackend } from "../../../common/model/checked-backend.js";
import { readOrEmpty } from "../../../common/system/read-or-empty.js";
import { commaList } from "../../../common/text/name-list.js";
import type { RuntimeChannel } from "./cli.js";
import { parseHaproxyConfig } from "./config-parser.js";
import { serverKey } from "./runtime-state.js";
import { parseStats } from "./stats.js";

/** The states of `show stat` that clusterduck's runtime commands cannot undo. */
const CAUSES = [
  ["MAINT (resolution)", "the host name does not resolve"],
  ["MAINT (via", "the tracked server is in maintenance"],
  ["DOWN (agent)", "the agent check reports down"],
  ["DRAIN (agent)", "the agent check reports drain"],
] as const;
/** Longer than the coordinators need to take a dead server out, or to clear a stale response of an agent check. */
const GRACE_SEC = 12;

/** Describes the servers that the file has in rotation, but that HAProxy has taken out. @throws Like `channel.run`. */
export async function excludedServers(channel: RuntimeChannel, path: string): Promise<readonly string[]> {
  const lines = (await channel.run(["show stat -1 4 -1"])).split("\n");
  const rows = parseStats(lines.filter((line) => /# pxname,|(MAINT|DOWN|DRAIN) \(/.test(line)).join("\n"));
  if (rows.length === 0) return [];
  const text = await readOrEmpty(path);
  const { servers } = parseHaproxyConfig(text, /^[ \t]*#<servers/m.test(text) ? "markers" : "all");
  const inRotation = new Set(
    servers
      .filter((each) => !each.isDisabled && each.weight !== 0 && !isCheckedBackend(each.backend))
      .map(serverKey),
  );
  return CAUSES.flatMap(([state, cause]) => {
    const names = rows
      .filter(({ status = "", lastchg }) => status.startsWith(state) && Number(lastchg) >= GRACE_SEC)
      .map(({ pxname = "", svname = "" }) => serverKey({ backend: pxname, name: svname }))
      .filter((name) => inRotation.has(name));
    return names.length === 0 ? [] : `HAProxy sends no traffic to ${commaList(names, 3)}: ${cause}`;
  });
}
