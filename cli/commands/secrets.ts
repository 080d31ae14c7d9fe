import type { Command } from "commander";

import type { GlobalOptions } from "../client/session.js";
import { printData } from "../output/print.js";
import { initSecrets } from "../tls/init-secrets.js";
import type { CommandContext } from "./command.js";

/** `duckctl secrets`. Works offline, without a coordinator. */
export function addSecretCommands(secrets: Command, { io }: CommandContext): void {
  secrets
    .command("init")
    .requiredOption("--dir <directory>", "directory of the files; created if it is missing")
    .description("create a Redis password, a CA, a passphrase and tokens; existing files are kept")
    .action(async (_options, self: Command) => {
      const { dir, output } = self.optsWithGlobals<GlobalOptions & { readonly dir: string }>();
      const files = await initSecrets(dir, io.nowMs());
      if (output === "json" || output === "yaml") return printData(io, output, files);
      for (const { file, isCreated } of files)
        io.out(output === "name" ? `${file}\n` : `${file} ${isCreated ? "created" : "unchanged"}\n`);
    });
}
