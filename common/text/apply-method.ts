/** How a configuration was applied to a proxy. The other methods, such as `unchanged`, apply nothing. */
export const APPLY_METHOD_TEXT: Readonly<Record<string, string>> = {
  runtime: "through the runtime API",
  reload: "by reload",
};
