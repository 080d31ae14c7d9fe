/** `duck-agent setup`: plans the changes that this host's server and HAProxy need, shows them, and applies them. */
import { systemClock } from "../../common/async/clock.js";
import { readConfigText } from "../../common/config/files/read-file.js";
import { parseConfigText } from "../../common/config/load.js";
import type { AgentConfig } from "../../common/config/schema/agent.js";
import type { DaemonCommands } from "../../common/daemon/command-line.js";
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
import { AgentJoinService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { GetHostSetupResponse } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { withAgentEntries } from "../join/joined-config.js";
import { startAgent } from "../join/start-agent.js";
import { StateStore } from "../state-store.js";
import { DEBIAN_HAPROXY, assertHaproxyFits } from "./debian-haproxy.js";
import { applyHostChanges } from "./host-change.js";
import type { HostChange, AgentServerSetup } from "../module.js";
import { Closers } from "../../common/async/closers.js";

export type SetupRequest = {
  /** The agent's configuration file, as an absolute path. */
  readonly file: string;
  readonly server: AgentServerSetup | undefined;
  readonly haproxy?: string;
  readonly dryRun?: true;
  readonly yes?: true;
};

const CALL_TIMEOUT_MS = 10_000;

export async function setUpHost(request: SetupRequest, { io, launch }: DaemonCommands): Promise<void> {
  const { file, server, haproxy } = request;
  const text = readConfigText(
    file,
    "Join this host first: duck-coordinator init or join, or duck-agent join",
  );
  const { agent } = parseConfigText(text, file);
  const host = server?.ip ?? (await sourceAddressFor(agent.coordinators[0] ?? ""));
  const node = server && {
    cluster: server.cluster,
    addr: formatAddress({ kind: "tcp", host, port: server.port }),
  };
  const setup = await fetchSetup(agent, { ...(node && { node }), balancer: haproxy ?? "" });
  const isNewProxy = haproxy !== undefined && !Object.hasOwn(agent.proxies, haproxy);
  if (isNewProxy) await assertHaproxyFits(haproxy, { mode: setup.balancerMode, ports: setup.balancerPorts });
  const closers = new Closers();
  try {
    const changes: HostChange[] = [];
    const nodes = node && !agent.nodes.some((each) => nodeKey(each) === nodeKey(node)) ? [node] : [];
    if (server)
      changes.push(...(await server.plan({ file, host, isNew: nodes.length > 0, setup, io, closers })));
    const proxies = isNewProxy ? { [haproxy]: DEBIAN_HAPROXY } : {};
    if (nodes.length > 0 || isNewProxy) changes.push(planAgentEntries(file, text, { nodes, proxies }));
    if (changes.length === 0) io.out("Nothing to change\n");
    for (const { lines } of changes) io.out(`${lines.join("\n    ")}\n`);
    if (request.dryRun === true) return;
    if (changes.length > 0 && request.yes !== true) await confirmChanges();
    await applyHostChanges(changes, io.err);
  } finally {
    await closers.close();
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
