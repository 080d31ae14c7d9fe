import { haproxyQuote } from "../../../common/text/haproxy-quote.js";
import { GENERATION_VARIABLE } from "../../../common/model/generation.js";

/**
 * The stats socket's path is host-specific, so the applier adds it to a main file that has none. Without it, every
 * change needs a reload. Released versions wrote this comment to disk, so its text must not change.
 */
const HOST_MARK = "# of this host: proxies.stats_socket";
const HOST_LINE = new RegExp(`^[ \\t]*stats socket .* ${HOST_MARK}\\n`, "m");
const GENERATION_LINE = new RegExp(`^([ \\t]*)setenv ${GENERATION_VARIABLE} .*\\n`, "m");

export function withStatsSocket(text: string, socket: string | null): string {
  // Only a main file has a `defaults` section. With an include file, the user's main file declares the socket.
  const isMainFile = /^defaults\b/m.test(text);
  const isDeclared = /^[ \t]*stats\s+socket\s/m.test(text);
  if (socket === null || !isMainFile || isDeclared) return text;
  // State changes need `level admin`. `expose-fd` lets a reload by signal take over the listeners.
  return text.replace(
    GENERATION_LINE,
    (line, indent: string) =>
      `${line}${indent}stats socket ${haproxyQuote(socket)} mode 600 level admin expose-fd listeners ${HOST_MARK}\n`,
  );
}

/** The inverse of `withStatsSocket`. */
export function withoutStatsSocket(text: string): string {
  return text.replace(HOST_LINE, "");
}
