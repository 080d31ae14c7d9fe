/** The steps of `init` and `join` after the files are written: start the coordinator and add its agent. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { systemClock } from "../../common/async/clock.js";
import type { DaemonCommands } from "../../common/daemon/command-line.js";
import { JOIN_TOKEN_VARIABLE } from "../../common/daemon/join-token-options.js";
import { canUseSystemd, runWithSystemd } from "../../common/daemon/systemd/run-with-systemd.js";
import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { GrpcClient } from "../../common/grpc/client.js";
import type { ServiceClient } from "../../common/grpc/service.js";
import { silentLogger } from "../../common/logging/logger.js";
import { packageRoot } from "../../common/package-root.js";
import { readTlsOnce } from "../../common/tls/source.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { sameHostAddress } from "../../common/net/advertised-address.js";
import { publicAddress, tlsFiles } from "./host-plan.js";
import type { HostPlan } from "./host-plan.js";

export type AdminClient = ServiceClient<typeof ControlService>;

export const ADMIN_CALL = { timeoutMs: 30_000 } as const;
const VOTER_TIMEOUT_MS = 60_000;
const POLL_MS = 200;
/** Short, because the token is used immediately. */
const AGENT_TOKEN_TTL_MS = 300_000;

export function usesSystemd({ isSystemWide }: HostPlan): boolean {
  return isSystemWide && canUseSystemd();
}

export async function startService(plan: HostPlan, { io, launch }: DaemonCommands): Promise<void> {
  if (!usesSystemd(plan)) return launch(plan.configFile);
  await runWithSystemd("duck-coordinator");
  io.err("The coordinator runs as a systemd service: systemctl status duck-coordinator\n");
}

/** Connects to this host's coordinator with the admin certificate. */
export async function connectAsAdmin(plan: HostPlan): Promise<GrpcClient<typeof ControlService>> {
  const config = tlsFiles(plan, "client");
  const tls = await readTlsOnce({ config, expected: {}, clock: systemClock, logger: silentLogger });
  return createGrpcClient(ControlService, sameHostAddress(plan.listen.grpc, plan.listen.grpc.port), { tls });
}

/** @returns The number of voters. @throws ClusterduckError TIMED_OUT */
export async function waitUntilVoter(plan: HostPlan, control: AdminClient): Promise<number> {
  const deadlineMs = systemClock.monotonicMs() + VOTER_TIMEOUT_MS;
  let problem = "it has not caught up with the leader";
  while (systemClock.monotonicMs() < deadlineMs) {
    try {
      const { coordinators, featureLevel } = await control.listCoordinators({}, ADMIN_CALL);
      const voters = coordinators.filter(({ role }) => role !== "learner");
      // The first leader sets the feature level a moment after its election, and tokens for agents need it.
      if (featureLevel > 0 && voters.some(({ id }) => id === plan.id)) return voters.length;
    } catch (thrown) {
      problem = messageOf(thrown);
    }
    await systemClock.sleep(POLL_MS);
  }
  throw new ClusterduckError(
    "TIMED_OUT",
    `Coordinator "${plan.id}" is not a voter after ${formatDuration(VOTER_TIMEOUT_MS)}: ${problem}`,
    `Check that the other coordinators can reach ${publicAddress(plan, "raft")}. It keeps trying`,
  );
}

/** Runs `duck-agent join`, so that this host's agent is like any other. */
export async function joinAgent(plan: HostPlan, control: AdminClient, { io }: DaemonCommands): Promise<void> {
  const agents = { names: plan.id, uses: 1 };
  const { token } = await control.createJoinToken({ agents, validMs: AGENT_TOKEN_TTL_MS }, ADMIN_CALL);
  // The single executable also selects a program by this path.
  const program = join(packageRoot(), "bin", "duck-agent.js");
  const args = [program, "join", publicAddress(plan, "grpc"), "-c", plan.configFile];
  try {
    const env = { ...process.env, [JOIN_TOKEN_VARIABLE]: token };
    const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { env });
    io.err(`${stdout}${stderr}`);
  } catch (cause) {
    io.err((cause as { readonly stderr?: string }).stderr ?? `${messageOf(cause)}\n`);
    throw new ClusterduckError(
      "COMMAND_FAILED",
      "The coordinator is running, but its agent could not be set up",
      { cause },
    );
  }
}
