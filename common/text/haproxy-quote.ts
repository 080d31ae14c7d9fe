/** Escapes text as one argument in HAProxy's configuration (configuration manual, section 2.2). */
export function haproxyQuote(text: string): string {
  return text.replaceAll(/[\s"'\\#$]/g, "\\$&");
}
