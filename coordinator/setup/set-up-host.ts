/** `duck-coordinator init` and `join`: check the host, write the files (all or none), start the services. */
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { systemClock } from "../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { parseConfigText } from "../../common/config/load.js";
import type { DaemonCommands } from "../../common/daemon/command-line.js";
import { JOIN_TOKEN_VARIABLE, readTokenOption } from "../../common/daemon/join-token-options.js";
import type { TokenFlags } from "../../common/daemon/join-token-options.js";
import { supervisorOf } from "../../common/daemon/systemd/systemd.js";
import { isRootUser } from "../../common/system/current-user.js";
import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { decodeJoinToken } from "../../common/auth/join-token.js";
import { sourceAddressFor } from "../../common/net/source-address.js";
import { localAddresses } from "../../common/net/host-identity.js";
import { isLoopbackHost } from "../../common/net/loopback.js";
import { counted } from "../../common/text/plural.js";
import { shellArg } from "../../common/text/shell-quote.js";
import { createAuthority } from "../../common/tls/issue.js";
import { assertCoordinatorId } from "../members/identity.js";
import { newTierFile, writeTierFile } from "../members/tier-file.js";
import type { TierFile } from "../members/tier-file.js";
import { writeCertificates } from "./certificates.js";
import { EnrollRefusal, enroll, findTarget } from "./enroll.js";
import { HostChanges, ensureServiceUser } from "./host-changes.js";
import { configFileIn, configText, onlyAddress, planHost, publicAddress } from "./host-plan.js";
import type { HostPlan, PlanOptions } from "./host-plan.js";
import { checkHostIsFree, checkExistingConfig } from "./preflight.js";
import {
  ADMIN_CALL,
  connectAsAdmin,
  joinAgent,
  startService,
  waitUntilVoter,
  usesSystemd,
} from "./start-up.js";
import type { AdminClient } from "./start-up.js";
import { DEFAULT_INSTALLATION } from "../../common/tls/authority.js";

export type SetupFlags = PlanOptions & {
  readonly host?: string;
  readonly start: boolean;
  readonly agent: boolean;
};
export type InitFlags = SetupFlags & { readonly id: string; readonly peers: readonly string[] };

const TOKEN_VALID_MS = 3_600_000;

export async function initHost(flags: InitFlags, context: DaemonCommands): Promise<void> {
  const { io } = context;
  const { id } = flags;
  for (const each of [id, ...flags.peers]) assertCoordinatorId(each, "coordinator ID");
  const peers = [...new Set(flags.peers)].filter((peer) => peer !== id);
  await checkExistingConfig(configFileIn(flags.dir), null);
  const plan = planHost(id, flags.host ?? onlyAddress(localAddresses()), flags);
  const text = renderValidConfig(plan, null);
  if ((await checkHostIsFree(plan, { hasAgent: flags.agent })) !== null) {
    throw new ClusterduckError(
      "CONFLICT",
      `Cannot set up a coordinator: "${plan.dataDir}" has an unfinished join`,
      "Run the join command again, or move the directory away",
    );
  }
  await changeHost(plan, async (changes) => {
    const wallMs = systemClock.wallMs();
    const ca = await createAuthority({ cluster: DEFAULT_INSTALLATION, wallMs });
    await writeCertificates(plan, { tier: DEFAULT_INSTALLATION, ca, wallMs }, changes);
    await changes.replace(plan.configFile, text, { mode: 0o640, service: "reads" });
  });
  const laterSteps =
    peers.length === 0
      ? []
      : [`Print a join command for each other host: ${duckctlCommand(plan)} coordinators add ID`];
  await startHost({ plan, flags, laterSteps, context }, async (control) => {
    if (peers.length === 0) return;
    io.err(
      `\nRun each command below on a different host, to add ${peers.join(", ")}. Each token works once, for ${formatDuration(TOKEN_VALID_MS)}; keep it secret:\n`,
    );
    const address = publicAddress(plan, "raft");
    for (const peer of peers) {
      const { token } = await control.createJoinToken({ id: peer, validMs: TOKEN_VALID_MS }, ADMIN_CALL);
      io.out(`duck-coordinator join ${shellArg(address)} --token ${token}\n`);
    }
  });
}

export async function joinHost(
  addresses: readonly string[],
  flags: SetupFlags & TokenFlags,
  context: DaemonCommands,
): Promise<void> {
  const { token, id, caFingerprint } = await takeJoinToken(flags);
  const agentText = await checkExistingConfig(configFileIn(flags.dir), caFingerprint);
  const target = await findTarget(addresses, caFingerprint);
  const plan = planHost(id, await resolveOwnHost(target.address, flags.host), flags);
  const text = renderValidConfig(plan, agentText);
  const agent = flags.agent && agentText === null;
  const unfinished = await checkHostIsFree(plan, { hasAgent: agent });
  const file = unfinished?.coordinatorId === id ? unfinished : newTierFile(id);
  await changeHost(plan, async (changes) => {
    const tierFile = join(plan.dataDir, "tier.json");
    const saveTierFile = async (content: TierFile): Promise<void> => {
      await writeTierFile(plan.dataDir, content);
      await changes.setPermissions(tierFile, { mode: 0o600, service: "owns" });
    };
    await saveTierFile(file);
    try {
      const raftAddress = publicAddress(plan, "raft");
      const { joined, issuer } = await enroll(target, { token, file, raftAddress, clock: systemClock });
      await writeCertificates(plan, issuer, changes);
      await saveTierFile(joined);
      await changes.replace(plan.configFile, text, { mode: 0o640, service: "reads" });
    } catch (thrown) {
      // The token may be used up. A retry then needs the disk ID in tier.json, so that file is kept.
      if (!(thrown instanceof EnrollRefusal)) throw withHint(thrown, "Then run the same join command again");
      await (unfinished === null ? rm(tierFile) : saveTierFile(unfinished));
      throw thrown;
    }
  });
  await startHost({ plan, flags: { ...flags, agent }, laterSteps: [], context }, async (_admin, voters) => {
    const tolerated = Math.floor((voters - 1) / 2);
    const advice = tolerated === 0 ? "add a third to tolerate a failure" : `${tolerated} can fail`;
    context.io.out(`Coordinator "${id}" has joined. There are ${counted(voters, "voter")}; ${advice}\n`);
  });
}

/** Reads and decodes the join token, and removes it from the environment. @throws ClusterduckError INVALID_ARGUMENT */
async function takeJoinToken(
  flags: TokenFlags,
): Promise<{ readonly token: string; readonly id: string; readonly caFingerprint: string }> {
  const token = await readTokenOption(flags);
  // The services and their triggers must not inherit the token.
  delete process.env[JOIN_TOKEN_VARIABLE];
  const refuse = (
    problem: string,
    hint = "Run `duckctl coordinators add ID` on a coordinator host; it prints the join command",
  ): ClusterduckError => new ClusterduckError("INVALID_ARGUMENT", `Cannot join: ${problem}`, hint);
  if (token === null) throw refuse("no join token was given");
  const { coordinatorId: id, authority } = decodeJoinToken(token);
  if (id === "") throw refuse("the join token is for agents, not for a coordinator");
  assertCoordinatorId(id, "coordinator ID in the join token");
  if (authority === "")
    throw refuse(
      "the coordinators do not use TLS",
      "Write this coordinator's configuration first, and pass it with -c",
    );
  return { token, id, caFingerprint: authority };
}

async function resolveOwnHost(target: string, given: string | undefined): Promise<string> {
  if (given === undefined) return sourceAddressFor(target);
  if (!isLoopbackHost(given) || isLoopbackHost(await sourceAddressFor(target))) return given;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Cannot join: ${target} cannot reach this host at the loopback address ${given}`,
    "Omit --host, or pass an address that the other hosts can reach",
  );
}

/** Renders and validates the configuration. @throws ClusterduckError CONFIG_INVALID, as for a path that is too long. */
function renderValidConfig(plan: HostPlan, agentText: string | null): string {
  const text = configText(plan, agentText);
  parseConfigText(text, plan.configFile);
  return text;
}

/** Creates the directories, then runs `write`. If that fails, everything is removed again. */
async function changeHost(plan: HostPlan, write: (changes: HostChanges) => Promise<void>): Promise<void> {
  const changes = new HostChanges(plan.isSystemWide && isRootUser() ? await ensureServiceUser() : null);
  try {
    await changes.ensureDirectory(dirname(plan.configFile), { mode: 0o755 });
    await changes.ensureDirectory(plan.dataDir, { mode: 0o750, service: "owns" });
    await write(changes);
  } catch (thrown) {
    await changes.undo();
    throw thrown;
  }
}

type StartOptions = {
  readonly plan: HostPlan;
  readonly flags: SetupFlags;
  /** The manual steps to print if `finish` does not run. */
  readonly laterSteps: readonly string[];
  readonly context: DaemonCommands;
};

/** Reports the new files and starts the services. If a step is skipped or fails, prints the remaining steps. */
async function startHost(
  { plan, flags, laterSteps, context }: StartOptions,
  finish: (control: AdminClient, voters: number) => Promise<void>,
): Promise<void> {
  const { io } = context;
  io.err(
    `Created coordinator "${plan.id}" at ${plan.host}: configuration in ${plan.configFile}, CA and certificates in ${plan.tlsDir}\n`,
  );
  const file = plan.isSystemWide ? "" : ` -c ${shellArg(plan.configFile)}`;
  const start = usesSystemd(plan) ? "systemctl enable --now duck-coordinator" : `duck-coordinator -d${file}`;
  const agent = `${duckctlCommand(plan)} agents add -o name | duck-agent join ${shellArg(publicAddress(plan, "grpc"))} --token-file -${file}`;
  const steps = [
    `Start the coordinator: ${start}`,
    ...(flags.agent ? [`Add this host's agent: ${agent}`] : []),
    ...laterSteps,
  ];
  const printSteps = (): void => io.err(`Remaining steps:\n${steps.map((step) => `  ${step}\n`).join("")}`);
  // Under a supervisor the coordinator would stay in the foreground, and nothing after its start would run.
  if (!flags.start || supervisorOf(process.env, process.pid) !== null) return printSteps();
  const client = await connectAsAdmin(plan);
  try {
    await startService(plan, context);
    steps.shift();
    const voters = await waitUntilVoter(plan, client.call);
    if (flags.agent) {
      await joinAgent(plan, client.call, context);
      steps.shift();
    }
    await finish(client.call, voters);
  } catch (thrown) {
    if (steps.length > 0) printSteps();
    throw thrown;
  } finally {
    client.close();
  }
}

function duckctlCommand({ listen: { grpc } }: HostPlan): string {
  return grpc.port === CONFIG_DEFAULTS.coordinator.grpc.port
    ? "duckctl"
    : `duckctl -s 127.0.0.1:${grpc.port}`;
}

function withHint(thrown: unknown, next: string): unknown {
  if (!(thrown instanceof ClusterduckError)) return thrown;
  const hint = `${thrown.hint ?? "Fix the cause"}. ${next}`;
  return new ClusterduckError(thrown.code, messageOf(thrown), { cause: thrown, hint });
}
