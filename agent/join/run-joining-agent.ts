import type { TlsSource } from "../../common/tls/source.js";
import { reloadActionFor } from "../config-change.js";
import type { AgentDeps, RunningAgent } from "../dependencies.js";
import { runAgentWith } from "../run-agent.js";
import { AutomaticJoin } from "./automatic-join.js";
import { carryOverState } from "./former-installation.js";

/** Each attempt restarts the agent, which interrupts fencing. */
const MOVE_RETRY_MS = 60_000;

/**
 * Like `runAgentWith`, for an agent with `join_token_file`. If the coordinators have started over as a new installation,
 * the agent restarts in this process, because the terms and indexes that it holds would outrank the new leader's.
 */
export async function runJoiningAgent(dependencies: AgentDeps, tls: TlsSource): Promise<void> {
  const { clock, random, logger } = dependencies;
  let { config } = dependencies;
  let current: RunningAgent | undefined;
  let isRestarting = false;
  let pauseMs = 0;
  const onStarted = (agent: RunningAgent): void => {
    const isFirst = current === undefined;
    current = agent;
    isRestarting = false;
    if (!isFirst) return void agent.reconfigure(config);
    const running = (): RunningAgent => current ?? agent;
    dependencies.onStarted?.({
      reconfigure: (next) => {
        const isAccepted = isRestarting
          ? reloadActionFor(config, next) !== "restart"
          : running().reconfigure(next);
        if (isAccepted) config = next;
        return isAccepted;
      },
      reconnect: (address) => running().reconnect(address),
      isConnected: () => running().isConnected(),
      isRestartRisky: () => running().isRestartRisky(),
      hasLeader: () => running().hasLeader(),
      clusterId: () => running().clusterId(),
      coordinators: () => running().coordinators(),
    });
  };
  do {
    const ended = new AbortController();
    const signal = AbortSignal.any([dependencies.signal, ended.signal]);
    const join = new AutomaticJoin({ tls, config: () => config, clock, random, logger, signal });
    const joinUntilMove = async (agent: RunningAgent): Promise<string | null> => {
      if (pauseMs > 0) await clock.sleep(pauseMs, signal);
      const clusterId = await join.run(agent);
      isRestarting = true;
      ended.abort();
      return clusterId;
    };
    let joining = Promise.resolve<string | null>(null);
    await runAgentWith({
      ...dependencies,
      config,
      signal,
      connect: join.watch(dependencies.connect),
      onStarted: (agent) => {
        onStarted(agent);
        joining = joinUntilMove(agent);
      },
    }).finally(() => ended.abort());
    const installation = await joining;
    if (installation === null) return;
    try {
      const archive = await carryOverState(config.stateDir, installation);
      logger.warn("agent.installation_changed", { from: current?.clusterId(), to: installation, archive });
      pauseMs = 0;
    } catch (error) {
      logger.error("agent.join_failed", { installation, error });
      pauseMs = MOVE_RETRY_MS;
    }
  } while (!dependencies.signal.aborted);
}
