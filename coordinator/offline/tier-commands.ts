import type { Command } from "commander";
import { InvalidArgumentError } from "commander";

import { systemClock } from "../../common/async/clock.js";
import { startCommandOf } from "../../common/daemon/systemd/installed-service.js";
import type { CoordinatorConfig } from "../../common/config/schema/coordinator.js";
import { configPathOf } from "../../common/daemon/command-line.js";
import type { CommonFlags, DaemonCommands } from "../../common/daemon/command-line.js";
import { readTokenOption } from "../../common/daemon/join-token-options.js";
import type { TokenFlags } from "../../common/daemon/join-token-options.js";
import { ClusterduckError } from "../../common/errors.js";
import { createLogger } from "../../common/logging/logger.js";
import type { Logger } from "../../common/logging/logger.js";
import { canonicalAddress } from "../../common/model/address.js";
import { decodeJoinToken, isJoinToken } from "../../common/auth/join-token.js";
import { readTlsOnce } from "../../common/tls/source.js";
import type { TlsSource } from "../../common/tls/source.js";
import { VERSION } from "../../common/version.js";
import { confirm } from "./confirm.js";
import { readOfflineConfig } from "./offline-config.js";
import { realDisk } from "../log/storage/disk.js";
import { hasSegments, readNewestMembers } from "../log/storage/read-directory.js";
import { selfRegistrationError } from "../log/etcd/members.js";
import { assertNoUnfinishedRestore } from "../log/storage/restore-snapshot.js";
import {
  probeMembers,
  assertQuorumLost,
  assertOneTier,
  forceNewTier,
  bestSurvivor,
  readSurvivors,
  requestRecovery,
} from "./recover-quorum.js";
import type { Survivor } from "./recover-quorum.js";
import { bootstrapTier } from "../members/joining/bootstrap-tier.js";
import { raftAddressOf } from "../members/open-log.js";
import { joinDurably } from "../members/joining/join-tier.js";
import { assertTierFileNotLost, localIdentityOf, newTierFile, readTierFile } from "../members/tier-file.js";
import { ownCertificate } from "../members/credentials/own-certificate.js";
import { TierPassphrase } from "../members/credentials/tier-passphrase.js";

const DEFAULT_RAFT_PORT = 9910;

type RecoverFlags = CommonFlags & {
  readonly yes?: true;
  readonly despiteAnswers?: true;
  readonly atNextStart?: true;
};

/** Adds `bootstrap` and `recover-quorum`, which set the membership of a stopped coordinator. */
export function addTierCommands(context: DaemonCommands): void {
  const { program, io, withCommonFlags } = context;
  addRecoverCommand(context);
  withCommonFlags(program.command("bootstrap"))
    .description(
      "form a new coordinator tier with the other coordinators listed in transports, then exit; start each one afterwards",
    )
    .option("--expect <count>", "number of initial coordinators, including this one", parseExpect)
    .action(async (flags: CommonFlags & { expect?: number }, command: Command) => {
      const config = readOfflineConfig(configPathOf(command));
      const member = await prepareNewMember(config);
      const { file, address } = member;
      if (file.clusterId !== "") {
        io.out(`Coordinator "${config.id}" already belongs to coordinator tier ${file.clusterId}\n`);
        return;
      }
      const bootstrap = config.raft.bootstrap.filter((peerAddress) => peerAddress !== address);
      const tier = await bootstrapTier({
        ...member,
        listen: config.raft.address,
        bootstrap,
        expect: flags.expect ?? bootstrap.length + 1,
        // The operator asked for a new tier, so never join an existing one.
        join: null,
        shouldLinger: true,
        signal: abortOnSignal(),
        onProgress: (message) => io.err(`${message}\n`),
      });
      const names = tier.founders
        .map(({ id, address: peerAddress }) => `  ${id} at ${peerAddress}\n`)
        .join("");
      io.out(`Bootstrapped coordinator tier ${tier.clusterId}:\n${names}`);
      io.err(`Start this coordinator now: ${startCommandOf("duck-coordinator", configPathOf(command))}\n`);
    });
}

/** `join` for a coordinator whose configuration and certificates the operator has provided. */
export async function joinConfigured(
  addresses: readonly string[],
  flags: CommonFlags & TokenFlags,
  io: DaemonCommands["io"],
): Promise<void> {
  const config = readOfflineConfig(flags.config);
  const member = await prepareNewMember(config);
  const { file, passphrase } = member;
  if (file.clusterId !== "") {
    // A repeated join needs no token, and its file may be gone.
    const given = (await readTokenOption(flags).catch(() => null)) ?? "";
    const wanted = isJoinToken(given) ? decodeJoinToken(given).clusterId : file.clusterId;
    if (wanted !== file.clusterId) {
      throw new ClusterduckError(
        "CONFLICT",
        `Cannot join installation ${wanted}: "${config.dataDir}" has the data of installation ${file.clusterId}`,
        "Nothing was changed. Stop the coordinator and move the directory away, or set another coordinator.data_dir",
      );
    }
    io.out(`Coordinator "${config.id}" already belongs to coordinator tier ${file.clusterId}\n`);
    return;
  }
  const token = await readTokenOption(flags);
  if (token === null && !passphrase.isSet) throw missingCredentialsError(config.id);
  const { joined, members } = await joinDurably({
    ...member,
    addresses: addresses.map(parseRaftAddress),
    token,
    signal: abortOnSignal(),
  });
  const others = members
    .map(({ id }) => id)
    .filter((id) => id !== config.id)
    .sort();
  io.out(`Coordinator "${config.id}" joined ${others.join(", ")} in coordinator tier ${joined.clusterId}\n`);
  io.err(
    `Start it now. It becomes a voter when it has caught up: ${startCommandOf("duck-coordinator", flags.config)}\n`,
  );
}

/** The last resort after a permanent loss of quorum. */
function addRecoverCommand({ program, io, withCommonFlags }: DaemonCommands): void {
  withCommonFlags(program.command("recover-quorum"))
    .argument("[directory...]", "data directories of the other surviving coordinators, or copies of them")
    .option("--yes", "do not ask for confirmation")
    .option("--at-next-start", "recover when the coordinator starts again; for a running container")
    .option(
      "--despite-answers",
      "recover even if the other coordinators are reachable or have removed this one; creates a second, separate coordinator tier",
    )
    .description(
      "recover from permanent quorum loss: make the survivor with the newest log the only coordinator",
    )
    .action(async (others: readonly string[], flags: RecoverFlags, command: Command) => {
      const config = readOfflineConfig(configPathOf(command));
      const address = raftAddressOf(config);
      const survivors = await readSurvivors([config.dataDir, ...others]);
      assertOneTier(survivors);
      io.out(describeSurvivors(survivors));
      const best = bestSurvivor(survivors);
      const own = survivors[0];
      if (best === null || own === undefined) {
        throw new ClusterduckError("LOG_CORRUPT", "None of these logs is usable", {
          hint: "Restore a snapshot into an empty data directory: duck-coordinator snapshot restore FILE",
        });
      }
      if (best.directory !== own.directory) {
        throw new ClusterduckError(
          "CONFLICT",
          `Coordinator "${best.coordinatorId}" has a newer log than "${own.coordinatorId}": recovering here would lose changes`,
          `Run this command with the configuration of "${best.coordinatorId}", on the host that ${best.directory} comes from`,
        );
      }
      if (flags.despiteAnswers !== true) await assertRecoveryNeeded(config, best);
      await confirm({
        expectedInput: best.coordinatorId,
        warning:
          "Changes stored only on the lost coordinators will be lost, and those coordinators must never start with their old data again",
        isConfirmed: flags.yes === true,
        hint: "Start the other coordinators instead, if you can. Only if all but the survivors above are permanently lost, repeat the command with --yes",
      });
      if (flags.atNextStart === true) {
        await requestRecovery(best);
        io.out(`Coordinator "${best.coordinatorId}" becomes the only member at its next start\n`);
        io.err("Restart it now. The request is discarded if it follows a leader before that\n");
        return;
      }
      const { last, lost } = await forceNewTier(best, {
        address,
        clock: systemClock,
        logger: errorLogger(),
      });
      io.out(
        `Coordinator "${best.coordinatorId}" is now the only member, starting from index ${last.index} (term ${last.term})\n`,
      );
      const names = lost.join(" and ") || "the others";
      io.err(
        `Start it. Remove the data directories of ${names} so that the old data is never used again. Then add new coordinators: duckctl coordinators add NEW_ID\n`,
      );
    });
}

/** @throws ClusterduckError CONFLICT if probing the other members shows that no recovery is needed. */
async function assertRecoveryNeeded(config: CoordinatorConfig, survivor: Survivor): Promise<void> {
  const members = (await readNewestMembers(survivor.directory)) ?? [];
  const tls = await loadTls(config, errorLogger());
  const { coordinatorId, clusterId, directory } = survivor;
  const file = await readTierFile(directory);
  const own = file === null ? { memberId: coordinatorId, clusterId } : localIdentityOf(file);
  assertQuorumLost(coordinatorId, members, await probeMembers({ own, members, tls }));
}

function describeSurvivors(survivors: readonly Survivor[]): string {
  const best = bestSurvivor(survivors);
  const lines = survivors.map((each) => {
    const { coordinatorId, directory, term, last, problem } = each;
    const mark = each === best ? "*" : " ";
    const summary = problem ?? `last entry ${last.index} (term ${last.term}), current term ${term}`;
    return `${mark} ${coordinatorId || "?"} in ${directory}: ${summary}\n`;
  });
  return `Survivors (* has the newest log):\n${lines.join("")}`;
}

/** Checks that the configuration and the data directory allow a bootstrap or a join, and loads what both need. */
async function prepareNewMember(config: CoordinatorConfig) {
  const { id, dataDir, raft, store } = config;
  if (store !== null) throw selfRegistrationError(id);
  if (!raft.isEnabled) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `Coordinator "${id}" has no raft transport, so other coordinators cannot reach it`,
      "Add one: transports: [{type: raft, address: HOST:9910}]",
    );
  }
  await assertNoUnfinishedRestore(realDisk, dataDir);
  const existing = await readTierFile(dataDir);
  if (existing === null) await assertTierFileNotLost(id, dataDir);
  const hasLog = await hasSegments(dataDir);
  if (hasLog && (existing === null || existing.clusterId === "")) {
    throw new ClusterduckError("CONFLICT", `"${dataDir}" already holds the log of a standalone coordinator`, {
      hint: "To keep that data, start this coordinator with a raft transport and let the others join it. Otherwise use an empty coordinator.data_dir",
    });
  }
  const logger = errorLogger();
  const environment = { tls: await loadTls(config, logger), clock: systemClock, logger, version: VERSION };
  const passphrase = await TierPassphrase.open({ ...environment, passphrase: raft.passphrase });
  const file = existing ?? newTierFile(id);
  return { ...environment, directory: dataDir, file, address: raftAddressOf(config), passphrase };
}

export async function loadTls(config: CoordinatorConfig, logger: Logger): Promise<TlsSource | null> {
  const { tls, id } = config;
  if (tls === null) return null;
  return readTlsOnce({
    config: tls,
    expected: { role: "member", name: id },
    clock: systemClock,
    logger,
    ...ownCertificate(config, { clock: systemClock, logger, isReadOnly: true }),
  });
}

function errorLogger(): Logger {
  return createLogger({ program: "duck-coordinator", level: "error" });
}

function missingCredentialsError(id: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", "Cannot join: a join token or a passphrase is required", {
    hint: `Pass the token from \`duckctl tokens create ${id}\` with --token-file or DUCK_JOIN_TOKEN. If the coordinators use a passphrase, set it instead: transports: [{type: raft, passphrase_file: PATH}]`,
  });
}

export function parseRaftAddress(text: string): string {
  const bare = text.replace(/^(tls|grpcs?):\/\//, "");
  const hasNoPort = /^([A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.%]+\])$/.test(bare);
  return canonicalAddress(hasNoPort ? `${bare}:${DEFAULT_RAFT_PORT}` : bare);
}

function abortOnSignal(): AbortSignal {
  const stopping = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => stopping.abort());
  return stopping.signal;
}

function parseExpect(text: string): number {
  const count = Number(text);
  if (/^\d{1,2}$/.test(text) && count >= 1 && count <= 9) return count;
  throw new InvalidArgumentError("expected a number from 1 to 9, usually 3 or 5");
}
