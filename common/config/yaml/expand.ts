import type { KeyPath } from "../json.js";

export type Environment = Readonly<Record<string, string | undefined>>;

export type Expansion = { readonly text: string; readonly problems: readonly string[] };

// Matched in one pass, so a variable's value is never expanded again. The last branch catches a malformed `${`.
const VARIABLE_REFERENCE = /\$\$|\$\{([A-Za-z_][A-Za-z0-9_]*)(?:(:?-)([^{}]*))?\}|\$\{[^}]{0,40}\}?/g;

/**
 * Expands `${VAR}`, `${VAR:-default}` (if unset or empty) and `${VAR-default}` (if unset). `$$` is a literal `$`. Any
 * other `$` is kept, so that `$nodes_active_addrs` reaches the shell.
 * @param onUse Called for each referenced variable that is set.
 */
export function expandVariables(
  text: string,
  env: Environment,
  onUse?: (name: string, value: string) => void,
): Expansion {
  const problems: string[] = [];
  const expanded = text.replaceAll(
    VARIABLE_REFERENCE,
    (whole: string, name?: string, operator?: string, fallback?: string) => {
      if (whole === "$$") return "$";
      if (name === undefined) {
        problems.push(
          `"${whole}" is not a valid variable reference: use \${NAME} or \${NAME:-default}, or $$ for a literal dollar sign`,
        );
        return whole;
      }
      const value = Object.hasOwn(env, name) ? env[name] : undefined;
      if (value !== undefined) onUse?.(name, value);
      if (value !== undefined && (value !== "" || operator !== ":-")) return value;
      if (operator !== undefined) return fallback ?? "";
      problems.push(
        `environment variable ${name} is not set: set it, or add a default with \${${name}:-default}`,
      );
      return whole;
    },
  );
  return { text: expanded, problems };
}

const COMMAND_PATHS =
  /((^|\/)(triggers\/#\/do(\/#)?\/commands|exec_checks\/[^/]+(\/command)?|reload\/command)|^agent\/commands\/[^/]+(\/command)?)(\/#)?$/;

/** Whether the value at `path` is a command. Commands are not expanded: their variables are for the shell. */
export function isCommandPath(path: KeyPath): boolean {
  return COMMAND_PATHS.test(patternOf(path));
}

/** A cluster may be at the top level. The same patterns match `agent.nodes`. */
const TAG_PATHS = /^((clusters\/)?[^/]+|agent\/commands\/[^/]+)(\/nodes\/#)?\/tags\/#$/;
const ATTRIBUTE_PATHS = /^(clusters\/)?[^/]+\/nodes\/#\/(?!addr$|cluster$)[^/]+$/;

/** Whether the value at `path` is a tag or a node attribute, which service discovery publishes. */
export function publishedKindOf(path: KeyPath): "tag" | "attribute" | null {
  const pattern = patternOf(path);
  return TAG_PATHS.test(pattern) ? "tag" : ATTRIBUTE_PATHS.test(pattern) ? "attribute" : null;
}

function patternOf(path: KeyPath): string {
  return path.map((segment) => (typeof segment === "number" ? "#" : segment)).join("/");
}
