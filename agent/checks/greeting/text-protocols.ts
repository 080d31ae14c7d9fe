/** The protocols that greet with a line of text. */
import type { ProbeFinding } from "../check.js";
import { hostNotAllowed, PASSED, type Reading } from "./dialogue.js";

type Rule = readonly [greeting: RegExp, reply: string | null, finding: (line: string) => ProbeFinding];

const passed = (): ProbeFinding => PASSED;
const notServing = (detail: string): ProbeFinding => ({ outcome: "failed", reason: "notServing", detail });

/** Mail and FTP servers log a client that leaves without its protocol's goodbye, and fail2ban can ban it for that. */
const RULES: readonly Rule[] = [
  // SMTP (RFC 5321, sections 3.1 and 4.1.1.10) and FTP (RFC 959, section 4.2).
  [/^220( |$)/, "QUIT", passed],
  [/^421( |$)/, null, notServing],
  [/^5\d\d( |$)/, "QUIT", hostNotAllowed],
  // POP3 (RFC 1939) and IMAP (RFC 9051, section 7.1).
  [/^\+OK( |$)/, "QUIT", passed],
  [/^\* (OK|PREAUTH) /, "a LOGOUT", passed],
  [/^\* BYE /, null, notServing],
  // OpenSSH under MaxStartups and PerSourcePenalties.
  [/^Exceeded MaxStartups$/, null, (detail) => ({ outcome: "degraded", reason: "connectionLimit", detail })],
  [/^Not allowed at this time$/, null, sshPenalty],
];

/**
 * Since 9.8, OpenSSH adds 1 s of penalty for each connection without a login, and blocks a host that has 15 s. This
 * pause leaves room for two more checks from the same host.
 */
const PENALIZING_SSH = /^SSH-2\.0-OpenSSH_(9\.[89]|\d\d)/;
const SSH_REST_MS = 3_000;

/** How the greetings above start. A server that starts otherwise is not waited for, even if it never ends its line. */
const STARTS = /^(\d{3}[ \r-]|\+OK|\* [A-Z]|SSH-|Exce|Not )/;
const START_CHARACTERS = 4;

const SHOWN_CHARACTERS = 200;

export function readTextGreeting(received: Buffer): Reading {
  const lines = received.toString("latin1").split(/\r?\n/);
  const rest = lines.pop() ?? "";
  const [first] = lines;
  if (first === undefined)
    return rest.length < START_CHARACTERS || STARTS.test(rest) ? "incomplete" : "unknown";
  // A greeting of several lines ends with the one that has no hyphen after its code.
  const line = /^\d{3}-/.test(first) ? lines.find((each) => /^\d{3}( |$)/.test(each)) : first;
  if (line === undefined) return "incomplete";
  if (PENALIZING_SSH.test(line)) return { replies: [], finding: PASSED, restMs: SSH_REST_MS };
  const rule = RULES.find(([greeting]) => greeting.test(line));
  if (rule === undefined) return "unknown";
  const [, reply, finding] = rule;
  return {
    replies: reply === null ? [] : [Buffer.from(`${reply}\r\n`)],
    finding: finding(`greeting ${JSON.stringify(line.slice(0, SHOWN_CHARACTERS))}`),
  };
}

/** The penalty expires by itself, and says nothing about the server. */
function sshPenalty(greeting: string): ProbeFinding {
  const detail = `${greeting}: OpenSSH blocks this host. Add it to PerSourcePenaltyExemptList in sshd_config`;
  return { outcome: "inconclusive", reason: "auth", detail };
}
