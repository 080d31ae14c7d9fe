import { EXIT } from "../../../common/exit-code.js";
import { formatDuration } from "../../../common/text/duration.js";
import type { CommandContext, DuckctlCommand } from "../command.js";

/** Time for the response to arrive after the coordinators have stopped waiting. */
const RESPONSE_MS = 5_000;
const WAIT_MAX_MS = 3_600_000;

const SUCCESSES = new Map([
  ["reloaded", "has reloaded"],
  ["unverified", "was asked to reload, but cannot be queried to verify it"],
  ["skipped", 'was not reloaded, because "reload" is set to none'],
]);

export function defineBalancerReload(reload: DuckctlCommand, context: CommandContext): void {
  reload
    .argument("<balancer>")
    .option("--no-wait", "only request the reload")
    .description("reload all proxies of a load balancer and their certificates, even if nothing has changed")
    .details("Exits with code 1 if a proxy fails to reload, or has not confirmed it within --timeout.")
    .sessionAction(async ({ control, call, io }, name: string, { wait }: { wait: boolean }) => {
      const waitMs = wait ? Math.min(Math.ceil(call.timeoutMs), WAIT_MAX_MS) : 0;
      const timeoutMs = Math.max(call.timeoutMs, waitMs + RESPONSE_MS);
      const { proxies } = await control.reloadBalancer({ name, waitMs }, { ...call, timeoutMs });
      // Older coordinators never wait.
      if (proxies.length === 0) io.out(`load balancer ${name} is reloading\n`);
      for (const { target, result, error, warnings } of proxies) {
        const proxy = `load balancer ${name} at ${target}`;
        for (const warning of warnings) io.err(`warning: ${proxy}: ${warning}\n`);
        if (SUCCESSES.has(result)) {
          io.out(`${proxy} ${SUCCESSES.get(result)}\n`);
          continue;
        }
        const failure =
          result === "failed"
            ? "failed to reload"
            : `has not confirmed the reload within ${formatDuration(waitMs)}`;
        io.err(`error: ${proxy} ${failure}${error === "" ? "; see duckctl status" : `: ${error}`}\n`);
        context.exit(EXIT.failed);
      }
    });
}
