/** The child process that parses large configurations, one at a time. See parse-async.ts. */
import { ClusterduckError } from "../errors.js";
import { parseConfigText } from "./load.js";
import { ConfigError } from "./problems/problem.js";
import type { Environment } from "./yaml/expand.js";

export type ParseRequest = { readonly text: string; readonly fileName: string; readonly env: Environment };
/** Errors are sent as plain data, because IPC does not preserve their class. */
export type ParseResponse = ReturnType<typeof handleRequest>;

process.on("message", (request: ParseRequest) => process.send?.(handleRequest(request)));

function handleRequest({ text, fileName, env }: ParseRequest) {
  try {
    return { kind: "config", config: parseConfigText(text, fileName, env) } as const;
  } catch (thrown) {
    if (thrown instanceof ConfigError) return { kind: "problems", problems: thrown.problems } as const;
    if (!(thrown instanceof ClusterduckError)) throw thrown;
    const { code, message, hint } = thrown;
    return { kind: "refused", code, message, hint: hint ?? null } as const;
  }
}
