import { systemClock } from "../../common/async/clock.js";
import { readFileConfig } from "../../common/config/load.js";
import type { CommonFlags, DaemonCommands } from "../../common/daemon/command-line.js";
import { EXIT } from "../../common/exit-code.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { silentLogger } from "../../common/logging/logger.js";
import { counted } from "../../common/text/plural.js";
import { readTlsOnce } from "../../common/tls/source.js";
import { toPlain } from "../../common/wire/plain.js";
import { ControlService, GetStatusResponseSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { sameHostAddress } from "../members/addresses.js";

const TIMEOUT_MS = 5_000;

/** `duck-coordinator status`: queries the local coordinator at the address in the configuration file. */
export function addStatusCommand({ program, io, exit, withCommonFlags }: DaemonCommands): void {
  withCommonFlags(program.command("status"))
    .description("show the status of the coordinator that uses this configuration file")
    .option("--json", "print the full status as JSON")
    .action(async (flags: CommonFlags & { json?: true }) => {
      const { grpc, tls: tlsConfig, id } = readFileConfig(flags.config).coordinator;
      const address = sameHostAddress(grpc, grpc.port);
      const tls =
        tlsConfig === null
          ? null
          : await readTlsOnce({
              config: tlsConfig,
              expected: { role: "member", name: id },
              clock: systemClock,
              logger: silentLogger,
            });
      const client = createGrpcClient(ControlService, address, { tls });
      try {
        const status = await client.call.getStatus({}, { timeoutMs: TIMEOUT_MS });
        if (flags.json === true) {
          io.out(`${JSON.stringify(toPlain(GetStatusResponseSchema, status), null, 2)}\n`);
        } else {
          const role = describeRole(status.coordinatorId, status.leaderId);
          io.out(
            `${status.coordinatorId} is running at ${address} (${role}): term ${status.term}, index ${status.appliedIndex}, ` +
              `${counted(status.clusters.length, "cluster")}, ${counted(status.agents.length, "agent")}, ${counted(status.problems.length, "problem")}\n`,
          );
          for (const { severity, subject, message } of status.problems)
            io.out(`  ${severity}: ${subject}: ${message}\n`);
        }
        if (status.problems.some((problem) => problem.severity === "error")) exit(EXIT.degraded);
      } finally {
        client.close();
      }
    });
}

function describeRole(id: string, leaderId: string): string {
  if (leaderId === "") return "no leader is elected";
  return leaderId === id ? "leader" : `follower of ${leaderId}`;
}
