/** Keeps an agent with `join_token_file` registered: it joins in the background whenever the coordinators refuse it. */
import { rename } from "node:fs/promises";
import { jitteredBackoffMs } from "../../common/async/backoff.js";
import { Wakeup } from "../../common/async/wakeup.js";
import { readTokenFile } from "../../common/auth/token-file.js";
import { ClusterduckError, hasCode, messageOf } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { CallOptions, ServiceClient } from "../../common/grpc/service.js";
import { explainTls } from "../../common/grpc/sockets/tls-connector.js";
import { TransportError } from "../../common/grpc/transport-error.js";
import { DEFAULT_INSTALLATION, isKeyOf } from "../../common/tls/authority.js";
import type { TlsSource } from "../../common/tls/source.js";
import { AgentJoinService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { GetTierResponse } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { AgentDeps, RunningAgent } from "../dependencies.js";
import type { ConnectStream } from "../stream/stream.js";
import { ensurePendingCertificate, pendingFile } from "./join-client.js";
import { makeOwnCertificate, readOwnCertificate, writeOwnCertificate } from "./own-certificate.js";

type AutomaticJoinOptions = Pick<AgentDeps, "clock" | "random" | "logger" | "signal"> & {
  readonly tls: TlsSource;
  /** The current configuration, which a reload can change. */
  readonly config: () => AgentDeps["config"];
};

const TOKEN_KEY = "agent.join_token_file";
const CALL_TIMEOUT_MS = 5_000;
const RETRY_BACKOFF = { firstMs: 500, maxMs: 3_000, jitter: [0.5, 1] } as const;

/**
 * Creates an unregistered certificate if the agent has no usable one, so that it can start before it has joined.
 * @throws ClusterduckError DISK_FAILED, and like `readTokenFile` at the first start. Later, fencing matters more.
 */
export async function prepareAutomaticJoin({
  config,
  clock,
  logger,
}: Pick<AgentDeps, "config" | "clock" | "logger">): Promise<void> {
  const { id, tls, joinTokenFile } = config;
  if (tls === null || joinTokenFile === undefined) return;
  const saved = await readOwnCertificate(tls.cert).catch(() => null);
  try {
    readTokenFile(joinTokenFile, TOKEN_KEY);
  } catch (error) {
    if (saved === null) throw error;
    logger.error("token_file.invalid", { error, message: "The agent cannot join again until it is fixed" });
  }
  if (saved?.certificate.identity?.name === id && isKeyOf(saved.certificate, saved.pem)) return;
  // The installation's real name comes from the coordinator that the agent joins.
  const identity = { role: "agent", name: id, cluster: DEFAULT_INSTALLATION } as const;
  await writeOwnCertificate(tls.cert, await makeOwnCertificate(identity, clock.wallMs()));
}

export class AutomaticJoin {
  readonly #options: AutomaticJoinOptions;
  /** The addresses whose last stream failed in a way that needs a prompt retry. */
  readonly #failed = new Set<string>();
  /** The coordinators that have refused the agent since its last attempt to join. They are known to be reachable. */
  readonly #refusing = new Set<string>();
  /** The newest stream to each address. */
  readonly #streams = new Map<string, ReturnType<ConnectStream>>();
  readonly #wakeup = new Wakeup();
  #agent: RunningAgent | null = null;
  /** Why the last join failed. */
  #error: unknown = null;
  #attempts = 0;

  constructor(options: AutomaticJoinOptions) {
    this.#options = options;
  }

  /** Wraps the streams, to learn of refusals and to show a failed join as their error in `duck-agent status`. */
  watch(connect: ConnectStream): ConnectStream {
    return (address, requests, signal) => this.#watchStream(address, connect(address, requests, signal));
  }

  /** Resolves to the ID of a new installation that the agent must move to, or to null when it stops. Never rejects. */
  async run(agent: RunningAgent): Promise<string | null> {
    const { clock, random, logger, signal } = this.#options;
    this.#agent = agent;
    for (;;) {
      await this.#wakeup.wait(signal);
      if (signal.aborted) return null;
      const refusing = [...this.#refusing];
      const address = refusing[Math.floor(random() * refusing.length)];
      try {
        // While a coordinator with a leader accepts the agent, one that refuses it is only behind in the log.
        const movedTo = address === undefined || agent.hasLeader() ? null : await this.#join(address, agent);
        if (movedTo !== null) return movedTo;
      } catch (error) {
        if (!signal.aborted && messageOf(error) !== messageOf(this.#error))
          logger.warn("agent.join_failed", { coordinator: address, error });
        this.#error = error;
      }
      this.#refusing.clear();
      await clock.sleep(jitteredBackoffMs(RETRY_BACKOFF, ++this.#attempts, random), signal);
      for (const each of this.#failed) agent.reconnect(each);
      this.#failed.clear();
    }
  }

  async *#watchStream(address: string, responses: ReturnType<ConnectStream>): ReturnType<ConnectStream> {
    this.#failed.delete(address);
    this.#streams.set(address, responses);
    try {
      for await (const response of responses) {
        yield response;
        if (response.message.case !== "welcome") continue;
        this.#attempts = 0;
        this.#error = null;
      }
    } catch (thrown) {
      // A superseded stream ends with CONFLICT. A retry would supersede its successor, and so on without end.
      if (this.#streams.get(address) !== responses) throw thrown;
      const isUnknown = hasCode(thrown, "UNAUTHENTICATED");
      const isRefused = isUnknown || hasCode(thrown, "CONFLICT");
      // The streams' own backoff would leave a pod without a lease for up to a minute.
      if (isRefused || this.#agent?.isConnected() === false) {
        this.#failed.add(address);
        if (isRefused) this.#refusing.add(address);
        this.#wakeup.wake();
      }
      if (!isUnknown || this.#agent?.hasLeader() === true) throw thrown;
      const reason = this.#error === null ? "it is joining now" : messageOf(this.#error);
      throw new ClusterduckError("UNAUTHENTICATED", `The agent is not registered at ${address}: ${reason}`, {
        cause: thrown,
      });
    }
  }

  /** Registers a certificate if necessary. Returns the installation's ID if the agent belongs to another one. */
  async #join(address: string, agent: RunningAgent): Promise<string | null> {
    const { tls, config, clock, logger } = this.#options;
    const { tier, clusterId } = await this.#getTier(address);
    const isMove = clusterId !== "" && agent.clusterId() !== "" && clusterId !== agent.clusterId();
    if (isMove) await this.#assertReplaced(agent, clusterId);
    if (!(await this.#isRegistered(address))) {
      const agentId = tls.material.identity.name;
      const sharedTokens = [...readTokenFile(config().joinTokenFile ?? "", TOKEN_KEY)];
      // Always a new key, so that a revoked certificate stays revoked.
      const { cert: certificate } = await ensurePendingCertificate(
        { agentId, files: tls.config, clock },
        tier,
      );
      await this.#call(address, null, (service, call) =>
        service.joinAgent({ agentId, certificate, sharedTokens }, call),
      );
      await rename(pendingFile(tls.config), tls.config.cert);
      await tls.reload();
      logger.info("agent.joined", { agent: agentId, coordinator: address });
    }
    this.#error = null;
    return isMove ? clusterId : null;
  }

  /** One coordinator that has started over must not take agents from the others: two leaders would grant leases. */
  async #assertReplaced(agent: RunningAgent, clusterId: string): Promise<void> {
    const tiers = await Promise.all(
      this.#options.config().coordinators.map((each) => this.#getTier(each).catch(() => null)),
    );
    const count = tiers.filter((tier) => tier?.clusterId === clusterId).length;
    if (2 * count > tiers.length && !agent.hasLeader()) return;
    throw new ClusterduckError(
      "CONFLICT",
      `Cannot move from installation ${agent.clusterId()} to ${clusterId}, which has ${count} of the ${tiers.length} addresses in agent.coordinators`,
      { hint: "The agent moves once the new installation has most of them, and the old one has no leader" },
    );
  }

  async #isRegistered(address: string): Promise<boolean> {
    try {
      await this.#call(address, this.#options.tls, (service, call) => service.renewAgent({}, call));
      return true;
    } catch (thrown) {
      if (hasCode(thrown, "PERMISSION_DENIED") || hasCode(thrown, "UNAUTHENTICATED")) return false;
      throw thrown;
    }
  }

  #getTier(address: string): Promise<GetTierResponse> {
    return this.#call(address, null, (service, call) => service.getTier({}, call)).catch(
      (thrown: unknown) => {
        throw thrown instanceof TransportError ? explainTls(thrown, address, this.#options.tls) : thrown;
      },
    );
  }

  /** With or without the agent's certificate (`tls`), the peer must be a coordinator that the CA has signed. */
  async #call<Response>(
    address: string,
    tls: TlsSource | null,
    send: (service: ServiceClient<typeof AgentJoinService>, call: CallOptions) => Promise<Response>,
  ): Promise<Response> {
    const client = createGrpcClient(AgentJoinService, address, {
      tls,
      authority: this.#options.tls.material.ca,
    });
    try {
      return await send(client.call, { signal: this.#options.signal, timeoutMs: CALL_TIMEOUT_MS });
    } finally {
      client.close();
    }
  }
}
