/** Reasons of failed checks are identifiers, such as `timedOut`. They stay so in JSON and in trigger variables. */

/** Turns `timedOut` into `timed out`. */
export function formatReason(reason: string): string {
  return reason.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}

/** Turns `http: timedOut (no response)` into `http: timed out (no response)`. */
export function formatCause(cause: string): string {
  return cause.replace(
    /^(\S+: )([a-z]+(?:[A-Z][a-z]+)+)(?= \(|$)/,
    (_, check: string, reason: string) => `${check}${formatReason(reason)}`,
  );
}
