/** The child process that parses large configurations, one at a time. See parse-async.ts. */
import { ClusterduckError } from "../errors.js";
import { parseConfigText } from "./load.js";
import type { ParseResponse, ParseRequest } from "./parse-messages.js";
import { ConfigError } from "./problems/problem.js";

process.on("message", (request: ParseRequest) => process.send?.(handleRequest(request)));

function handleRequest({ text, fileName, env }: ParseRequest): ParseResponse {
  try {
    return { kind: "config", config: parseConfigText(text, fileName, env) };
  } catch (thrown) {
    if (thrown instanceof ConfigError) return { kind: "problems", problems: thrown.problems };
    if (!(thrown instanceof ClusterduckError)) throw thrown;
    const { code, message, hint } = thrown;
    return { kind: "refused", code, message, hint: hint ?? null };
  }
}
