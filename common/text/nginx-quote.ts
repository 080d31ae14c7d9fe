/** Quotes text as one argument in nginx's configuration, if necessary. nginx has no escape for `$`. */
export function nginxQuote(text: string): string {
  return /^[\w.@+/:*-]+$/.test(text) ? text : `"${text.replaceAll(/["\\]/g, "\\$&")}"`;
}
