import { readRunningSettings } from "../../common/config/files/last-good-file.js";
import type { CommonFlags, DaemonCommands } from "../../common/daemon/command-line.js";
import { startCommandOf } from "../../common/daemon/systemd/installed-service.js";
import { ClusterduckError } from "../../common/errors.js";
import { EXIT } from "../../common/exit-code.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { TransportError } from "../../common/grpc/transport-error.js";
import { silentLogger } from "../../common/logging/logger.js";
import { counted } from "../../common/text/plural.js";
import { toPlain } from "../../common/wire/plain.js";
import { ControlService, GetStatusResponseSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { sameHostAddress } from "../../common/net/advertised-address.js";
import { loadTls } from "./tier-commands.js";
import { waitingCoordinatorError } from "../../common/net/waiting-note.js";

const TIMEOUT_MS = 5_000;

/** `duck-coordinator status`: queries the local coordinator at the address in the configuration file. */
export function addStatusCommand({ program, io, exit, withCommonFlags }: DaemonCommands): void {
  withCommonFlags(program.command("status"))
    .description("show the status of the coordinator that uses this configuration file")
    .option("--json", "print the full status as JSON")
    .action(async (flags: CommonFlags & { json?: true }) => {
      const { config: file, rejection } = readRunningSettings(
        flags.config,
        ({ coordinator }) => coordinator.dataDir,
      );
      const config = file.coordinator;
      const address = sameHostAddress(config.grpc, config.grpc.port);
      const tls = await loadTls(config, silentLogger);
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
        if (rejection !== undefined) throw rejection;
        if (status.problems.some((problem) => problem.severity === "error")) exit(EXIT.degraded);
      } catch (thrown) {
        if (rejection !== undefined) throw rejection;
        if (!(thrown instanceof TransportError) || thrown.reason !== "refused") throw thrown;
        const hint = `Start it with: ${startCommandOf("duck-coordinator", flags.config)}`;
        throw (
          waitingCoordinatorError(address) ??
          new ClusterduckError(thrown.code, thrown.message, { cause: thrown, hint })
        );
      } finally {
        client.close();
      }
    });
}

function describeRole(id: string, leaderId: string): string {
  if (leaderId === "") return "no leader is elected";
  return leaderId === id ? "leader" : `follower of ${leaderId}`;
}
