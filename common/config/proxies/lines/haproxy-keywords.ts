/** Where HAProxy's settings apply, by the names that `settingOf` returns. Source: its configuration manual, section 4. */

/** HAProxy ignores these in a backend, with at most a warning in its own log. */
export const FRONTEND_ONLY = anyOf(
  "backlog bind capture clitcpka-.* default_backend error-log-format log-format(-sd)? maxconn monitor(-uri)? rate-limit unique-id-.* use_backend",
  "option (accept-invalid-http-request|clitcpka|contstats|disable-h2-upgrade|dontlog-normal|dontlognull|h1-case-adjust-bogus-client)",
  "option (http-ignore-probes|http-use-proxy-header|https?log|tcplog|idle-close-on-response|log-separate-errors|logasap|socket-stats|tcp-smart-accept)",
  "timeout client(-fin)?",
);

/** These need HAProxy's own health checks. */
export const CHECK_ONLY = anyOf(
  "external-check http-check tcp-check",
  "option (httpchk|smtpchk|ssl-hello-chk|log-health-checks|[a-z]+-check)",
  "timeout check",
);

/** HAProxy ignores these, and those of `CHECK_ONLY`, in a frontend. */
export const BACKEND_ONLY = anyOf(
  "balance cookie default-server force-persist fullconn hash-.* http-reuse http-send-name-header ignore-persist " +
    "load-server-state-from-file max-keep-alive-queue retries retry-on server-state-file-name source srvtcpka-.* stick use-server",
  "option (abortonclose|accept-invalid-http-response|allbackups|checkcache|h1-case-adjust-bogus-server|http-pretend-keepalive|persist)",
  "option (prefer-last-server|redispatch|srvtcpka|tcp-smart-connect)",
  "timeout (connect|queue|server(-fin)?|tunnel)",
);

/** HAProxy ignores these in TCP mode. */
export const HTTP_ONLY = anyOf(
  "capture compression cookie errorfiles? errorloc.* http-(after-response|error|request|response|reuse|send-name-header) monitor-uri redirect retry-on",
  "option (checkcache|forwardfor|http-.*|httpclose|https?log|originalto)",
  "stats (auth|enable|uri)",
  "timeout (http-keep-alive|http-request)",
);

/** These need a `log` line. */
export const LOG_ONLY = anyOf("log-format(-sd)? error-log-format", "option (https?log|tcplog)");

/** @param keywords Patterns of one word each, separated by spaces. */
function anyOf(keywords: string, ...twoWords: readonly string[]): RegExp {
  return new RegExp(`^(${[...keywords.split(" "), ...twoWords].join("|")})$`);
}
