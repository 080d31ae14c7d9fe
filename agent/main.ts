import { createAppliers } from "./appliers/registry.js";
import { createHealthCheck } from "./checks/registry.js";
import { createSchedule } from "./checks/schedule/scheduler.js";
import { openTlsSource } from "../common/tls/source.js";
import type { TlsSource } from "../common/tls/source.js";
import { prepareAutomaticJoin } from "./join/automatic-join.js";
import { runJoiningAgent } from "./join/run-joining-agent.js";
import { TrustedAuthorities, isJoinedTls } from "./join/trusted-authorities.js";
import { runCertificateRenewal } from "./join/certificate-renewal.js";
import type { AgentDeps, RunningAgent } from "./dependencies.js";
import { runAgentWith } from "./run-agent.js";
import { connectGrpc } from "./stream/stream.js";

/** A test may override the schedule, the appliers and the connection. */
export type AgentOptions = Omit<AgentDeps, "createSchedule" | "createApplier" | "connect" | "onStarted"> &
  Partial<Pick<AgentDeps, "createSchedule" | "createApplier" | "connect">> & {
    readonly onStarted?: (agent: RunningAgentProgram) => void;
  };

export type RunningAgentProgram = RunningAgent & {
  /** Reloads the certificates and returns whether they changed. @throws ClusterduckError if they are unusable. */
  readonly reloadTls: () => Promise<boolean>;
};

/**
 * Runs the agent with real checks, proxies and connections. Used by duck-agent and by the agent that is embedded in a
 * coordinator. @throws ClusterduckError like `runAgentWith`, and if the certificates are unusable.
 */
export async function runAgent(options: AgentOptions): Promise<void> {
  const { config, clock, random, logger, signal } = options;
  const { execChecks, extensions, stateDir } = config;
  await prepareAutomaticJoin(options);
  const tls =
    config.tls === null
      ? null
      : await openTlsSource({
          config: config.tls,
          expected: { role: "agent", name: config.id },
          clock,
          logger: logger.child("tls"),
        });
  let running: RunningAgent | undefined;
  const reconnect = (address: string): void => running?.reconnect(address);
  const follow =
    tls === null
      ? undefined
      : { tls, trusted: new TrustedAuthorities(tls), reconnect, clock, random, logger };
  const run = (dependencies: AgentDeps): Promise<void> =>
    tls === null || config.joinTokenFile === undefined
      ? runAgentWith(dependencies)
      : runJoiningAgent(dependencies, tls);
  try {
    await run({
      createSchedule: (onReports) =>
        createSchedule({
          clock,
          random,
          createCheck: createHealthCheck,
          isReceiverBatching: true,
          execChecks,
          extensions,
          logger,
          onReports,
        }),
      createApplier: createAppliers({ stateDir, clock, logger }),
      connect: connectGrpc(tls, follow),
      ...options,
      onStarted: (agent) => {
        running = agent;
        if (follow !== undefined) {
          reconnectOnChange(follow.tls, agent);
          void runCertificateRenewal({ ...follow, signal, coordinators: agent.coordinators });
        }
        options.onStarted?.({ ...agent, reloadTls: async () => tls?.reload() ?? false });
      },
    });
  } finally {
    tls?.close();
  }
}

function reconnectOnChange(tls: TlsSource, agent: RunningAgent): void {
  let presented = tls.material.cert;
  tls.onChange(({ cert }) => {
    // All joined agents receive a new CA at the same moment, and must not reconnect together.
    if (cert !== presented || !isJoinedTls(tls) || !agent.isConnected()) agent.reconnect();
    presented = cert;
  });
}
