type Environment = Readonly<Record<string, string | undefined>>;

/** What a user's check sees of this process's environment: no tokens, no passwords. */
const INHERITED = ["PATH", "HOME", "LANG", "LC_ALL", "TZ", "TMPDIR"] as const;

export function inheritedEnvironment(): Record<string, string> {
  return variablesOf(process.env, INHERITED);
}

/** Those of the named variables that are set. */
export function variablesOf(env: Environment, names: readonly string[]): Record<string, string> {
  const pairs = names.flatMap((name) => {
    const value = env[name];
    return value === undefined ? [] : [[name, value] as const];
  });
  return Object.fromEntries(pairs);
}
