import type { Command } from "commander";

import { readText } from "../input/read-text.js";
import { adopt } from "../sentinels/adopt.js";
import { loginsIn } from "../sentinels/logins.js";
import { restore } from "../sentinels/restore.js";
import { planTls } from "../sentinels/tls.js";
import type { TlsFlags } from "../sentinels/tls.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";

type AdoptFlags = TlsFlags & {
  readonly dryRun?: true;
  readonly force?: true;
  readonly sentinelConf?: string;
  readonly save: string;
};

/** `duckctl sentinels`: `adopt` takes over failover from Redis Sentinel, and `restore` gives it back. */
export function addSentinelCommands(sentinels: Command, context: CommandContext): void {
  const { io } = context;
  sentinels
    .command("adopt")
    .argument("<address...>", "host:port of one Sentinel; the others are discovered")
    .option("--dry-run", "show what would be adopted, and change nothing")
    .option("--force", "continue even if the failover checklist fails")
    .option("--sentinel-conf <file>", "a sentinel.conf to read passwords and TLS settings from")
    .option("--tls", "use TLS for the Sentinels and the Redis servers")
    .option("--tls-ca <file>", "CA certificates of the Sentinels and the Redis servers")
    .option("--tls-cert <file>", "client certificate for the Sentinels and the Redis servers")
    .option("--tls-key <file>", "private key of the client certificate")
    .option("--tls-server-name <name>", "the name to verify in their certificates, instead of the host")
    .option("--tls-skip-verify", "accept any certificate")
    .option("--save <file>", "where to save the Sentinels' settings for restore", "sentinels.json")
    .description("take over the Redis clusters that Sentinels monitor, and remove them from the Sentinels")
    .action((addresses: string[], flags: AdoptFlags, command: Command) =>
      inSession(context, command, async (session) => {
        const conf = flags.sentinelConf === undefined ? "" : await readText(flags.sentinelConf, io);
        await adopt(session, {
          addresses,
          logins: loginsIn(conf),
          tls: planTls(conf, flags),
          file: flags.save,
          isDryRun: flags.dryRun === true,
          isForced: flags.force === true,
        });
      }),
    );
  sentinels
    .command("restore")
    .argument("<file>", "the file saved by `sentinels adopt`")
    .description("make the Sentinels monitor the clusters again, with the current primaries")
    .action((file: string, _flags, command: Command) =>
      inSession(context, command, (session) => restore(session, file)),
    );
}
