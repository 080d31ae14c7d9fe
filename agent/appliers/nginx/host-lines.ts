import { basename, dirname, join } from "node:path";

import { directivesOf } from "../../../common/config/proxies/lines/nginx-directives.js";
import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import { isRootUser } from "../../../common/system/current-user.js";
import { nginxQuote } from "../../../common/text/nginx-quote.js";
import type { ProxyDriver } from "../file/driver.js";
import { markKept, withoutKept } from "../file/takeover.js";
import { includedDirectives } from "./included-files.js";
import { applyIncludeOverrides, revertIncludeOverrides } from "./include-overrides.js";

/* Adapts a rendered nginx main file to its host: the pid file, temporary paths, and what included files override. */

/** Parsed back from files that released versions wrote, so the text must not change. */
const HOST_MARK = "# of this host";
const HOST_LINE = new RegExp(`^(?:pid|  client_body_temp_path) .* ${HOST_MARK}\\n`, "gm");
const TEMP_PATH_PREFIXES = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];

/** Only a main configuration file has an `events` block. */
export function isNginxMainFile(text: string): boolean {
  return /^[ \t]*events\b/m.test(text);
}

export function hostLines({
  path,
  reload,
}: Pick<ProxyTargetConfig, "path" | "reload">): Pick<ProxyDriver, "forHost" | "asRendered"> {
  return {
    forHost: (rendered, kept = []) => {
      if (!isNginxMainFile(rendered)) return rendered;
      const text = markKept(missingIn(rendered, kept, path)) + rendered;
      // nginx's compiled-in default paths are writable only by root.
      const pidFile = reload.kind === "pidFile" ? reload.path : isRootUser() ? null : `${path}.pid`;
      const needsPid = pidFile !== null && !/^[ \t]*pid\s/m.test(text);
      const pid = needsPid ? `pid ${quoted(pidFile)}; ${HOST_MARK}\n` : "";
      const folder = quoted(join(dirname(path), `.${basename(path)}.temporary`));
      const folders = TEMP_PATH_PREFIXES.map((each) => `${each}_temp_path ${folder};`).join(" ");
      return (pid + applyIncludeOverrides(text, dirname(path))).replace(/^http \{\n/m, (line) =>
        isRootUser() ? line : `${line}  ${folders} ${HOST_MARK}\n`,
      );
    },
    asRendered: (text) => revertIncludeOverrides(withoutKept(text).replace(HOST_LINE, "")),
  };
}

/** The `user` of a hand-written main file, and its `pid` unless `reload` names the pid file. */
export function processLinesOf(
  text: string,
  { path, reload }: Pick<ProxyTargetConfig, "path" | "reload">,
): readonly string[] {
  return mainDirectivesOf(text, path)
    .filter(([name]) => name === "user" || (name === "pid" && reload.kind !== "pidFile"))
    .map((words) => `${words.map(nginxQuote).join(" ")};`);
}

/** The lines whose directive the text does not have. nginx rejects a duplicate. */
function missingIn(text: string, lines: readonly string[], path: string): readonly string[] {
  const own = lines.length === 0 ? [] : mainDirectivesOf(text, path);
  return lines.filter((line) => !own.some(([name]) => line.startsWith(`${name} `)));
}

/** The directives outside any block, also those in included files. */
function mainDirectivesOf(text: string, path: string): readonly (readonly string[])[] {
  return [...directivesOf([text], 0), ...(includedDirectives([text], dirname(path), 0) ?? [])];
}

function quoted(path: string): string {
  return `"${path.replaceAll(/["\\]/g, "\\$&")}"`;
}
