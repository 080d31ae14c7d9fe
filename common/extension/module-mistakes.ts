/** Distinguishes a module's own mistakes from the failures that it reports. Uses types and codes, never messages. */

const PROGRAMMING_ERRORS = [TypeError, ReferenceError, SyntaxError, RangeError];
/** Plain errors for a failed `import` or `require`, and for an invalid argument of `fetch`. */
const MISUSE_CODE =
  /^((ERR_)?MODULE_NOT_FOUND|ERR_(REQUIRE|PACKAGE|UNSUPPORTED|UNKNOWN|DLOPEN)_|UND_ERR_INVALID_ARG)/;

/** Whether an error that `run` or `render` threw is no evidence against a node. */
export function isModuleBug(thrown: unknown): boolean {
  if (!(thrown instanceof Error)) return false;
  // A local file system error.
  if ("path" in thrown) return true;
  // `fetch` throws a TypeError for a refused connection and for an invalid URL. Only the causes differ.
  const cause = codedCauseOf(thrown);
  if (cause === undefined) return isProgrammingError(thrown);
  return MISUSE_CODE.test(cause.code) || (cause.code.startsWith("ERR_") && isProgrammingError(cause));
}

type CodedError = Error & { readonly code: string };

/** The innermost error that has a code, such as ECONNREFUSED. */
export function codedCauseOf(thrown: unknown): CodedError | undefined {
  if (!(thrown instanceof Error)) return undefined;
  const hasCode = "code" in thrown && typeof thrown.code === "string";
  return codedCauseOf(thrown.cause) ?? (hasCode ? (thrown as CodedError) : undefined);
}

function isProgrammingError(error: Error): boolean {
  return PROGRAMMING_ERRORS.some((kind) => error instanceof kind) && !isMalformedResponse(error);
}

/**
 * Node.js uses the same error types for invalid HTTP or UTF-8, `response.json()`, and a read past the end of a buffer.
 * A direct `JSON.parse` does not count, because its input may be an option or a local file.
 */
function isMalformedResponse(error: NodeJS.ErrnoException): boolean {
  const { stack = "", code, cause } = error;
  // This cause has a code only in older Node.js versions.
  if (cause instanceof Error && cause.name === "HTTPParserError") return true;
  if (error instanceof SyntaxError) return stack.includes("node:internal/deps/undici/");
  if (error instanceof RangeError) return stack.includes("node:internal/buffer:");
  return code === "ERR_ENCODING_INVALID_ENCODED_DATA";
}

/** A warning for a check's result that passes, although its author probably meant it not to. */
export function misleadingResultWarning(value: unknown): string | undefined {
  const advice = "which counts as passed. To fail the check, throw an error";
  if (value === false) return `it returned false, ${advice}`;
  if (value instanceof Error) return `it returned an error, ${advice}`;
  const fields = (value ?? {}) as Readonly<Record<string, unknown>>;
  if (typeof fields["degraded"] === "string") return undefined;
  if (fields["degraded"])
    return 'it returned "degraded" without a text, which counts as passed. Return { degraded: "the reason" }';
  const denied = ["ok", "healthy", "passed", "success"].find((name) => fields[name] === false);
  return denied && `it returned { ${denied}: false }, ${advice}`;
}
