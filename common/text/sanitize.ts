/** The colours of duckctl, then whatever else a terminal obeys or that turns the order of characters round. */
const OBEYED =
  /\u001b\[(?:[12]|22|3[1239])m|\r(?!\n)|[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f-\u009f\u2028\u2029\u202a-\u202e\u2066-\u2069]/g;

/**
 * Text that a terminal shows and does not obey, whoever wrote it: control characters appear as `\u001b`, which is also
 * how JSON and YAML write them.
 */
export function clean(text: string, { hasColours }: { readonly hasColours: boolean }): string {
  return text.replaceAll(OBEYED, (found) => {
    if (hasColours && found.length > 1) return found;
    return `\\u${found.charCodeAt(0).toString(16).padStart(4, "0")}${found.slice(1)}`;
  });
}
