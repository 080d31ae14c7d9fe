import type { Command } from "commander";

import {
  accessTokenOf,
  resolveTlsFiles,
  serversOf,
  resolveTlsConfig,
} from "../../client/connection-settings.js";
import { requireContext, contextsFile, readContexts, writeContexts } from "../../client/contexts.js";
import { printRows } from "../../output/print.js";
import type { GlobalOptions } from "../../client/session.js";
import type { CommandContext, DuckctlCommand } from "../command.js";

/** `duckctl contexts`: named connection settings, stored in the user's configuration directory. */
export function addContextCommands(contexts: DuckctlCommand, { io }: CommandContext): void {
  contexts.details(
    "Contexts are stored in $DUCK_CONTEXTS, or in clusterduck/contexts.yaml under $XDG_CONFIG_HOME (default: ~/.config).",
  );
  contexts.listCommand("list contexts; * marks the current one").action(async () => {
    const { current, contexts: saved } = await readContexts(io.env);
    const rows = Object.entries(saved).map(([name, { server = "", cacert = "", cert = "", key = "" }]) => ({
      name,
      isCurrent: name === current,
      server,
      cacert,
      cert,
      key,
    }));
    printRows(contexts.output, rows, {
      none: `No contexts in ${contextsFile(io.env)}`,
      name: (row) => row.name,
      columns: () => ({
        CURRENT: (row) => (row.isCurrent ? "*" : ""),
        NAME: (row) => row.name,
        SERVER: (row) => row.server,
        CERTIFICATE: (row) => row.cert,
      }),
      toData: (row) => row,
    });
  });

  contexts
    .command("set")
    .argument("<name>")
    .description(
      "save --server, --cacert, --cert, --key and --token under a name; the first context becomes current",
    )
    .action(async (name: string, _options, command: Command) => {
      const flags = command.optsWithGlobals<GlobalOptions>();
      const saved = await readContexts(io.env);
      const before = saved.contexts[name] ?? {};
      const token = accessTokenOf(flags, {}, before);
      if (token === undefined) resolveTlsConfig(flags, {}, before);
      const { ca, cert, key } = resolveTlsFiles(flags, {}, before);
      const server = flags.server === undefined ? before.server : serversOf(flags, {}).join(",");
      const next = { server, cacert: ca, cert, key, token };
      const contexts = { ...saved.contexts, [name]: next };
      const file = await writeContexts(io.env, { current: saved.current ?? name, contexts });
      io.err(`Saved context ${name} in ${file}\n`);
    });

  contexts
    .command("use")
    .argument("<name>")
    .description("make a context the current one")
    .action(async (name: string) => {
      const saved = await readContexts(io.env);
      requireContext(saved, name);
      await writeContexts(io.env, { ...saved, current: name });
      io.err(`Commands now go to ${saved.contexts[name]?.server ?? "the coordinator on this host"}\n`);
    });

  contexts
    .command("remove")
    .alias("rm")
    .argument("<name>")
    .description("remove a context")
    .action(async (name: string) => {
      const { current, contexts: saved } = await readContexts(io.env);
      requireContext({ contexts: saved }, name);
      const { [name]: _removed, ...rest } = saved;
      await writeContexts(io.env, { current: current === name ? undefined : current, contexts: rest });
      io.err(`Removed context ${name}\n`);
    });
}
