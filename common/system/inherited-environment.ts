/** The type of `process.env`, passed as an argument so that tests can replace it. */
export type ProcessEnvironment = Readonly<Record<string, string | undefined>>;

/** The variables that a user's check inherits. An allowlist keeps tokens and passwords out. */
const INHERITED = ["PATH", "HOME", "LANG", "LC_ALL", "TZ", "TMPDIR"] as const;

export function inheritedEnvironment(): Record<string, string> {
  return pickVariables(process.env, INHERITED);
}

/** Omits variables that are not set. */
export function pickVariables(env: ProcessEnvironment, names: readonly string[]): Record<string, string> {
  const pairs = names.flatMap((name) => {
    const value = env[name];
    return value === undefined ? [] : [[name, value] as const];
  });
  return Object.fromEntries(pairs);
}
