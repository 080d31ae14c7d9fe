/** Reasons of failed checks are identifiers, such as `timedOut`. They stay so in JSON and in trigger variables. */

/** `timed out` of `timedOut` */
export function reasonWords(reason: string): string {
  return reason.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}

/** `http: timed out (no response)` of `http: timedOut (no response)` */
export function causeWords(cause: string): string {
  return cause.replace(
    /^(\S+: )([a-z]+(?:[A-Z][a-z]+)+)(?= \(|$)/,
    (_, check: string, reason: string) => `${check}${reasonWords(reason)}`,
  );
}
