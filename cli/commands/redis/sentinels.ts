import { appendValue } from "../../../common/daemon/repeated-options.js";

import { fileLabel, readText } from "../../input/read-text.js";
import { adopt } from "../../sentinels/adopt.js";
import { restore } from "../../sentinels/restore.js";
import { loadConfFile } from "../../../common/redis/conf-file.js";
import type { SentinelConf } from "../../sentinels/sentinel-conf.js";
import { planTls } from "../../sentinels/tls.js";
import type { TlsFlags } from "../../sentinels/tls.js";
import type { CommandContext, DuckctlCommand } from "../command.js";

type SharedFlags = { readonly force?: true; readonly sentinelConf?: readonly string[] };

type AdoptFlags = SharedFlags &
  TlsFlags & {
    readonly dryRun?: true;
    readonly observe?: true;
    readonly withoutEndpoint?: true;
    readonly save: string;
  };

/** `duckctl sentinels`: `adopt` takes over failover from Redis Sentinel, and `restore` gives it back. */
export function addSentinelCommands(sentinels: DuckctlCommand, context: CommandContext): void {
  const { io } = context;
  const readConfs = ({ sentinelConf = [] }: SharedFlags): Promise<readonly SentinelConf[]> =>
    Promise.all(sentinelConf.map(async (file) => loadConfFile(await readText(file, io), fileLabel(file))));
  sentinels
    .command("adopt")
    .argument("<address...>", "host:port of one Sentinel; the others are discovered")
    .option("--dry-run", "show what would be adopted, and change nothing")
    .option("--observe", "add the clusters with failover: observe, and leave the Sentinels in charge")
    .option("--without-endpoint", "do not require that clusterduck serves Sentinel clients")
    .option("--force", "continue even if the failover checklist fails, or nothing serves Sentinel clients")
    .option(
      "--sentinel-conf <file>",
      "a sentinel.conf to read passwords and other settings from; repeatable",
      appendValue,
    )
    .option("--tls", "use TLS for the Sentinels and the Redis servers")
    .option("--tls-ca <file>", "CA certificates of the Sentinels and the Redis servers")
    .option("--tls-cert <file>", "client certificate for the Sentinels and the Redis servers")
    .option("--tls-key <file>", "private key of the client certificate")
    .option("--tls-server-name <name>", "the name to verify in their certificates, instead of the host")
    .option("--tls-skip-verify", "accept any certificate")
    .option("--save <file>", "where to save the Sentinels' settings for restore", "sentinels.json")
    .description("take over the Redis clusters that Sentinels monitor, and remove them from the Sentinels")
    .sessionAction(async (session, addresses: string[], flags: AdoptFlags) => {
      const confs = await readConfs(flags);
      await adopt(session, {
        addresses,
        confs,
        tls: planTls(confs[0] ?? [], flags),
        file: flags.save,
        isDryRun: flags.dryRun === true,
        isObserving: flags.observe === true,
        needsEndpoint: flags.withoutEndpoint !== true,
        isForced: flags.force === true,
      });
    });
  sentinels
    .command("restore")
    .argument("<file>", "the file saved by `sentinels adopt`")
    .option(
      "--sentinel-conf <file>",
      "a sentinel.conf with logins or renamed commands that have changed; repeatable",
      appendValue,
    )
    .option("--force", "continue even if a Sentinel is missing or could not fail over")
    .description("make the Sentinels monitor the clusters again, with the current primaries")
    .sessionAction(async (session, file: string, flags: SharedFlags) =>
      restore(session, { file, confs: await readConfs(flags), isForced: flags.force === true }),
    );
}
