/** The values of the placeholders in a server's command. */
export type ServerPlaceholders = {
  readonly host: string;
  readonly port: number;
  /** The working directory. It persists across restarts. */
  readonly dir: string;
};

/** Built-in commands, by their first word. The user's arguments are appended, so they override these. */
const BUILT_IN_COMMANDS: Readonly<Record<string, readonly string[]>> = {
  redis: [
    ...["redis-server", "--port", "{port}", "--bind", "{host}", "--daemonize", "no"],
    ...["--dir", ".", "--dbfilename", "dump-{port}.rdb"],
  ],
};

/** Builds a server's command line, replacing `{port}`, `{host}` and `{dir}` in every argument. */
export function serverCommand(argv: readonly string[], values: ServerPlaceholders): readonly string[] {
  const [first = "", ...rest] = argv;
  const builtIn = Object.hasOwn(BUILT_IN_COMMANDS, first) ? BUILT_IN_COMMANDS[first] : undefined;
  return [...(builtIn ?? [first]), ...rest].map((arg) =>
    arg.replaceAll(/\{(port|host|dir)\}/g, (_, name: keyof ServerPlaceholders) => String(values[name])),
  );
}
