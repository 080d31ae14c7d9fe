import { lchown, mkdir, stat } from "node:fs/promises";
import { hostname } from "node:os";
import { dirname, resolve } from "node:path";
import { InvalidArgumentError, Option } from "commander";
import type { Command } from "commander";
import { systemClock } from "../../common/async/clock.js";
import { decodeJoinToken } from "../../common/auth/join-token.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { parseConfigText } from "../../common/config/load.js";
import type { CommonFlags, DaemonCommands } from "../../common/daemon/command-line.js";
import { configPathOf } from "../../common/daemon/command-line.js";
import { isSystemdService, startCommandOf } from "../../common/daemon/systemd/installed-service.js";
import { readTokenOption, withJoinToken } from "../../common/daemon/join-token-options.js";
import type { TokenFlags } from "../../common/daemon/join-token-options.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { canonicalAddress } from "../../common/model/address.js";
import type { NodeRef } from "../../common/model/node.js";
import { sourceAddressFor } from "../../common/net/source-address.js";
import { systemRandom } from "../../common/async/random.js";
import { isRootUser } from "../../common/system/current-user.js";
import { readPem, replaceFile } from "../../common/tls/files.js";
import { requestAgentJoin, findMembership } from "./join-client.js";
import { findFormerInstallation, setAsideState } from "./former-installation.js";
import { withJoinSettings } from "./joined-config.js";
import { joinedTlsFiles } from "./own-certificate.js";
import { startAgent } from "./start-agent.js";

type JoinFlags = CommonFlags &
  TokenFlags & {
    readonly id?: string;
    readonly node?: readonly NodeFlag[];
    readonly start: boolean;
    readonly move?: true;
  };

/** A parsed `--node` flag. `host` is null for this host. */
type NodeFlag = { readonly cluster: string; readonly host: string | null; readonly port: string };

/** `duck-agent join`: creates the agent's certificate and configuration, and starts the agent. */
export function addJoinCommand({ program, io, withCommonFlags, launch }: DaemonCommands): void {
  withJoinToken(withCommonFlags(program.command("join")), "duckctl agents add")
    .argument("<coordinator...>", "address of a coordinator as host:port; one is enough", collectAddress)
    .option("--id <name>", "name of the agent (default: agent.id, or the host name)")
    .addOption(
      new Option(
        "--node <cluster/port>",
        "add a service on this host to a cluster: web/8080 or web/10.0.0.7:8080; can be repeated",
      ).argParser(collectNode),
    )
    .option("--move", "leave another installation: set its state and backups aside")
    .option("--no-start", "write the certificate and configuration, but do not start the agent")
    .description("set up an agent on this host: create its certificate and configuration, and start it")
    .action(async (addresses: readonly string[], flags: JoinFlags, command: Command) => {
      const file = resolve(configPathOf(command));
      const text = (await readPem(file)) ?? "";
      const { agent } = parseConfigText(text.trim() === "" ? "agent: {}" : text, file);
      const agentId = flags.id ?? agent.id;
      await makeStateDir(agent.stateDir);
      const files = joinedTlsFiles(agent.stateDir);
      const options = { addresses, agentId, files, clock: systemClock, random: systemRandom };
      const nodes = await Promise.all(
        (flags.node ?? []).map((node) => resolveNode(node, addresses[0] ?? "")),
      );
      const textWith = (coordinators: readonly string[]): string =>
        withJoinSettings(text, file, {
          id: agentId,
          coordinators: mergeCoordinators(addresses, coordinators),
          tls: files,
          nodes,
        });
      // Invalid settings must fail before the token is used and the certificate is replaced.
      textWith([]);
      const membership = await findMembership(options);
      const token = membership === null ? await requireToken(agentId, flags) : null;
      const clusterId = token === null ? (membership?.clusterId ?? "") : decodeJoinToken(token).clusterId;
      const former = await findFormerInstallation(agent.stateDir, clusterId);
      if (former !== null && token !== null && flags.move !== true) {
        throw new ClusterduckError(
          "CONFLICT",
          `Cannot join installation ${clusterId}: "${agent.stateDir}" has the state of installation ${former}`,
          {
            hint: "Nothing was changed, and the token is unused. To leave that installation, add --move: it sets the state and backups aside",
          },
        );
      }
      const reported = token === null ? null : await requestAgentJoin(options, token);
      const isJoined = reported === null;
      await giveToOwnerOf(agent.stateDir, [dirname(files.ca), files.ca, files.cert]);
      const updatedText = textWith(reported ?? (former === null ? agent.coordinators : []));
      if (updatedText !== text) await replaceFile(file, updatedText, 0o644);
      if (former !== null)
        io.err(
          `Moved the state and backups of installation ${former} to ${await setAsideState(agent.stateDir)}\n`,
        );
      io.out(`Agent "${agentId}" ${isJoined ? "has already joined" : "has joined"}\n`);
      for (const { cluster, addr } of nodes) io.out(`Node ${cluster}/${addr} is declared in ${file}\n`);
      if (!flags.start) {
        const isService = isSystemdService("duck-agent", file);
        const start = isService ? "systemctl enable --now duck-agent" : startCommandOf("duck-agent", file);
        io.err(`Start the agent: ${start}\n`);
      } else if ((await startAgent(file, launch)) === "service")
        io.err("The agent runs as a systemd service: systemctl status duck-agent\n");
    });
}

/**
 * Creates the state directory with the agent's restricted mode. The parent stays readable: a coordinator may share it.
 */
async function makeStateDir(stateDir: string): Promise<void> {
  try {
    await mkdir(dirname(stateDir), { recursive: true, mode: 0o755 });
    await mkdir(stateDir, { mode: 0o750 });
  } catch {
    // Either the directory exists, or writing the certificate fails later and reports the error.
  }
}

/** Root may join for an agent that runs as another user, which must read and renew these files. */
async function giveToOwnerOf(stateDir: string, paths: readonly string[]): Promise<void> {
  const { uid, gid } = await stat(stateDir);
  if (isRootUser() && uid !== 0) for (const path of paths) await lchown(path, uid, gid);
}

async function requireToken(agentId: string, flags: TokenFlags): Promise<string> {
  const token = await readTokenOption(flags);
  if (token !== null) return token;
  const name = agentId === hostname() ? "" : ` ${agentId}`;
  throw new ClusterduckError("INVALID_ARGUMENT", "Cannot join: no join token was given", {
    hint: `Run \`duckctl agents add${name}\` on a coordinator host; it prints the join command with a token`,
  });
}

/** The addresses given on the command line come first, because they are known to work. */
function mergeCoordinators(given: readonly string[], reported: readonly string[]): readonly string[] {
  const isDefault = reported.length === 1 && reported[0] === CONFIG_DEFAULTS.agent.coordinators[0];
  return [...new Set([...given, ...(isDefault ? [] : reported)])];
}

async function resolveNode({ cluster, host, port }: NodeFlag, coordinator: string): Promise<NodeRef> {
  const nodeHost = host ?? (await sourceAddressFor(coordinator));
  const bare = nodeHost.replace(/^\[|\]$/g, "");
  return { cluster, addr: canonicalAddress(bare.includes(":") ? `[${bare}]:${port}` : `${bare}:${port}`) };
}

function collectAddress(text: string, before: readonly string[] | undefined): readonly string[] {
  const isHostAlone = /^([A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.%]+\])$/.test(text);
  try {
    const address = canonicalAddress(isHostAlone ? `${text}:${CONFIG_DEFAULTS.coordinator.grpc.port}` : text);
    return [...(before ?? []), address];
  } catch (thrown) {
    throw new InvalidArgumentError(messageOf(thrown));
  }
}

function collectNode(text: string, before: readonly NodeFlag[] | undefined): readonly NodeFlag[] {
  const [, cluster, host, port] = /^([^/\s]+)\/(?:(\S+):)?(\d{1,5})$/.exec(text) ?? [];
  if (cluster === undefined || port === undefined)
    throw new InvalidArgumentError("expected CLUSTER/PORT or CLUSTER/HOST:PORT, such as web/8080");
  return [...(before ?? []), { cluster, host: host ?? null, port }];
}
