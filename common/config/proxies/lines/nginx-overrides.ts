/** When the user's nginx directives replace generated ones. The renderer sees the lines, and the applier the included files. */

/**
 * Ends a generated line that an included file may override. The applier comments the line out or in accordingly. Parsed
 * back from files on disk, so the text must not change.
 */
export const UNLESS_INCLUDED = " # unless included";

/** Whether the lines include a file that may have any directive. */
export function hasInclude(lines: readonly string[]): boolean {
  return lines.some((line) => !/^\s*#/.test(line) && /\binclude\s(?![^;]*mime\.types)/.test(line));
}

/** The key for finding duplicates. Header directives may repeat, so theirs includes the header's name. */
export function directiveKey([directive = "", name = "", value]: readonly string[]): string {
  // The usual line for keep-alive sends no header, so it duplicates none. WebSockets need the generated one.
  if (name.toLowerCase() === "connection" && value === "") return directive;
  return /^(proxy|grpc)_set_header$/.test(directive) ? `${directive} ${name.toLowerCase()}` : directive;
}

/** Matches the user's directives that rule out a generated tuning line. */
export function overridesOf(line: string): RegExp {
  const [directive] = line.split(" ");
  // nginx checks these sizes against each other.
  if (directive === "proxy_buffer_size" || directive === "proxy_buffers")
    return /\bproxy_(buffers|(buffer|busy_buffers|temp_file_write)_size|max_temp_file_size(?!\s+0;))\s/;
  if (directive === "proxy_next_upstream_timeout")
    return /\bproxy_(next_upstream|(next_upstream|connect|read)_timeout)\s/;
  // OpenSSL 3 allows TLS 1.0 and 1.1 only at security level 0, so that level is a sign of old clients.
  if (directive === "ssl_protocols") return /\bssl_protocols\s|@SECLEVEL=0/;
  return new RegExp(`\\b${directive}\\s`);
}

/** Whether the arguments of `proxy_next_upstream` permit sending any request twice, so that a PUT needs no protection. */
export function allowsResending(values: readonly string[]): boolean {
  return values.includes("non_idempotent");
}
