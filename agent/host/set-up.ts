/** `duck-agent setup`: plans the changes that this host's Redis and HAProxy need, shows them, and applies them. */
import { systemClock } from "../../common/async/clock.js";
import { readConfigText } from "../../common/config/files/read-file.js";
import { parseConfigText } from "../../common/config/load.js";
import type { AgentConfig } from "../../common/config/schema/agent.js";
import type { DaemonCommands } from "../../common/daemon/command-line.js";
import { canUseSystemd } from "../../common/daemon/systemd/run-with-systemd.js";
import { ClusterduckError } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { TransportError } from "../../common/grpc/transport-error.js";
import { silentLogger } from "../../common/logging/logger.js";
import { formatAddress } from "../../common/model/address.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";
import { sourceAddressFor } from "../../common/net/source-address.js";
import { askToConfirm } from "../../common/process/ask.js";
import { replaceFile } from "../../common/tls/files.js";
import { readTlsOnce } from "../../common/tls/source.js";
import { decodeScheduledNode } from "../../common/wire/assignment.js";
import { AgentJoinService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { GetHostSetupResponse } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { withAgentEntries } from "../join/joined-config.js";
import { startAgent } from "../join/start-agent.js";
import { portHolders } from "../port-holders.js";
import { StateStore } from "../state-store.js";
import { DEBIAN_HAPROXY, assertHaproxyFits } from "./debian-haproxy.js";
import { applyHostChanges } from "./host-change.js";
import type { HostChange } from "./host-change.js";
import { assertKeepsData, connectToLocalRedis } from "../../modules/redis/host/local-server.js";
import { planDropIn, serviceOf } from "../../modules/redis/host/redis-drop-in.js";
import { planRedisSettings } from "../../modules/redis/host/redis-settings.js";

export type SetupRequest = {
  /** The agent's configuration file, as an absolute path. */
  readonly file: string;
  readonly redis?: { readonly cluster: string; readonly ip: string | undefined; readonly port: number };
  readonly haproxy?: string;
  readonly dryRun?: true;
  readonly yes?: true;
};

const CALL_TIMEOUT_MS = 10_000;

export async function setUpHost(request: SetupRequest, { io, launch }: DaemonCommands): Promise<void> {
  const { file, redis, haproxy } = request;
  const text = readConfigText(
    file,
    "Join this host first: duck-coordinator init or join, or duck-agent join",
  );
  const { agent } = parseConfigText(text, file);
  const host = redis?.ip ?? (await sourceAddressFor(agent.coordinators[0] ?? ""));
  const node = redis && {
    cluster: redis.cluster,
    addr: formatAddress({ kind: "tcp", host, port: redis.port }),
  };
  const setup = await fetchSetup(agent, { ...(node && { node }), balancer: haproxy ?? "" });
  const isNewProxy = haproxy !== undefined && !Object.hasOwn(agent.proxies, haproxy);
  if (isNewProxy) await assertHaproxyFits(haproxy, { mode: setup.balancerMode, ports: setup.balancerPorts });
  const assigned = redis && decodeScheduledNode(setup.node);
  const driver = redis && assigned && (await connectToLocalRedis(assigned, redis.port));
  try {
    const changes: HostChange[] = [];
    const nodes = node && !agent.nodes.some((each) => nodeKey(each) === nodeKey(node)) ? [node] : [];
    if (redis && assigned && driver) {
      if (nodes.length > 0) await assertKeepsData(driver, redis.cluster, setup.primary);
      const settings = await planRedisSettings(driver, assigned, host);
      if (settings.isNeeded || nodes.length > 0) changes.push(settings);
      // Only automatic failover gives a fenced server its role.
      const unit = setup.failover === "auto" && canUseSystemd() ? await unitOf(redis.port) : null;
      const dropIn = unit === null ? null : await planDropIn(unit, file);
      if (dropIn !== null) changes.push(dropIn);
      if (setup.failover !== "auto")
        io.err(
          `warning: Cluster "${redis.cluster}" lacks failover: auto, so you have to set up replication yourself\n`,
        );
      else if (unit === null)
        io.err(
          "warning: Redis is not the main process of a systemd service. Start it with --replicaof 127.0.0.1 0, and run duck-agent pre-stop before it stops\n",
        );
    }
    const proxies = isNewProxy ? { [haproxy]: DEBIAN_HAPROXY } : {};
    if (nodes.length > 0 || isNewProxy) changes.push(planAgentEntries(file, text, { nodes, proxies }));
    if (changes.length === 0) io.out("Nothing to change\n");
    for (const { lines } of changes) io.out(`${lines.join("\n    ")}\n`);
    if (request.dryRun === true) return;
    if (changes.length > 0 && request.yes !== true) await confirmChanges();
    await applyHostChanges(changes, io.err);
  } finally {
    driver?.close();
  }
  await startAgent(file, launch);
  io.out(`Agent "${agent.id}" is set up\n`);
}

async function fetchSetup(
  { id, tls: config, coordinators: configured, stateDir }: AgentConfig,
  request: { readonly node?: NodeRef; readonly balancer: string },
): Promise<GetHostSetupResponse> {
  if (config === null)
    throw new ClusterduckError("CONFLICT", "This host's agent has not joined", {
      hint: "Run duckctl agents add on a coordinator host; it prints the join command",
    });
  const expected = { role: "agent", name: id } as const;
  const tls = await readTlsOnce({ config, expected, clock: systemClock, logger: silentLogger });
  const failures: string[] = [];
  for (const address of new Set([...configured, ...(await new StateStore(stateDir).load()).coordinators])) {
    const client = createGrpcClient(AgentJoinService, address, { tls });
    try {
      return await client.call.getHostSetup(request, { timeoutMs: CALL_TIMEOUT_MS });
    } catch (thrown) {
      if (!(thrown instanceof TransportError)) throw thrown;
      failures.push(thrown.message);
    } finally {
      client.close();
    }
  }
  throw new ClusterduckError(
    "UNREACHABLE",
    failures.join("; "),
    "Start a coordinator, and repeat the command",
  );
}

/** A child of Redis that saves the dataset may hold the port too. */
async function unitOf(port: number): Promise<string | null> {
  return (await portHolders(port)).map(serviceOf).find((unit) => unit !== null) ?? null;
}

function planAgentEntries(
  file: string,
  text: string,
  entries: Parameters<typeof withAgentEntries>[2],
): HostChange {
  const updated = withAgentEntries(text, file, entries);
  const { nodes, proxies = {} } = entries;
  return {
    lines: [
      `${file}:`,
      ...nodes.map((node) => `add node ${nodeKey(node)}`),
      ...Object.keys(proxies).map(
        (name) =>
          `add proxy ${name}: the agent replaces ${DEBIAN_HAPROXY.path}, and keeps the original beside it as .haproxy.cfg.clusterduck-original`,
      ),
    ],
    apply: async ({ onFailure }) => {
      if (readConfigText(file) !== text)
        throw new ClusterduckError("CONFLICT", `${file} has changed in the meantime`, "Repeat the command");
      await replaceFile(file, updated, 0o644);
      onFailure(() => replaceFile(file, text, 0o644));
    },
  };
}

async function confirmChanges(): Promise<void> {
  const hint =
    "If you accept the changes above, including any file that they replace, repeat the command with --yes";
  if (!/^y(es)?$/i.test(await askToConfirm("Make these changes? [y/N] ", hint)))
    throw new ClusterduckError("COMMAND_FAILED", "Nothing was changed");
}
