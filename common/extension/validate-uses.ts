/** Finds the extension modules that a configuration uses, and lets them validate their options. */
import { accessSync, constants } from "node:fs";
import type { JsonObject, JsonValue } from "../config/json.js";
import type { FileConfig, ReplicatedConfig } from "../config/model.js";
import { ClusterduckError, tryOr } from "../errors.js";
import { groupBy } from "../group-by.js";
import { inheritedEnvironment } from "../system/inherited-environment.js";
import type { ModuleExport } from "./messages.js";
import { callModule } from "./run-module.js";

const VALIDATION_TIMEOUT_MS = 30_000;
const OUTPUT_BYTES = 4 * 1024;
const PROCESSES_MAX = 8;

/** One use of an extension module in a configuration. */
export type ModuleUse = {
  readonly configPath: string;
  readonly part: ModuleExport;
  /** The module's file. Null if the module is not installed on this host. */
  readonly path: string | null;
  /** Null if they are in another file, as for an agent's checks. */
  readonly options: JsonObject | null;
};

/**
 * For the `validate` commands. The file may be meant for another host, so an absent module only causes a warning.
 * @returns The warnings. @throws ClusterduckError CONFIG_INVALID with the modules' messages.
 */
export async function validateFileModules({ replicated, agent }: FileConfig): Promise<readonly string[]> {
  const shared = moduleUsesIn(replicated, agent.extensions);
  const uses: readonly ModuleUse[] = [
    ...shared,
    ...Object.entries(agent.extensions)
      .filter(([, path]) => !shared.some((use) => use.path === path))
      .map(([name, path]): ModuleUse => ({
        configPath: `agent.extensions.${name}`,
        part: "check",
        path,
        options: null,
      })),
    ...Object.entries(agent.proxies).flatMap(([name, { module }]): readonly ModuleUse[] =>
      module === undefined ? [] : [{ configPath: `agent.proxies.${name}`, part: "proxyKind", ...module }],
    ),
  ];
  await assertModulesAccept(uses.filter(isReadable));
  return uses
    .filter((use) => !isReadable(use))
    .map(({ configPath, path }) =>
      path === null
        ? `${configPath}: its module was not validated, because agent.extensions in this file does not list it`
        : `${configPath}: module ${JSON.stringify(path)} was not validated, because it is missing or unreadable on this host`,
    );
}

function isReadable({ path }: ModuleUse): boolean {
  return path !== null && tryOr(() => accessSync(path, constants.R_OK) === undefined, false);
}

export function moduleUsesIn(
  { clusters, balancers }: ReplicatedConfig,
  extensions: Readonly<Record<string, string>>,
): readonly ModuleUse[] {
  return [
    ...Object.entries(clusters).flatMap(([name, { checks, triggers }]) => [
      ...checks.flatMap(({ type, id, options }): readonly ModuleUse[] => {
        if (type !== "module") return [];
        const { module } = options;
        const path = (typeof module === "string" ? extensions[module] : null) ?? null;
        const configPath = `clusters.${name}.health_checks: ${id}`;
        return [{ configPath, part: "check", path, options: (options["options"] ?? {}) as JsonObject }];
      }),
      ...triggers.flatMap(({ id, actions }) =>
        actions.flatMap((action): readonly ModuleUse[] => {
          if (action.type !== "module") return [];
          const { path, options } = action;
          return [{ configPath: `clusters.${name}.triggers: ${id}`, part: "action", path, options }];
        }),
      ),
    ]),
    ...Object.entries(balancers).flatMap(([name, { target }]): readonly ModuleUse[] =>
      target?.module === undefined
        ? []
        : [{ configPath: `balancers.${name}`, part: "proxyKind", ...target.module }],
    ),
  ];
}

/** Uses with the same key have the same result. */
export function moduleUseKey({ part, path, options }: ModuleUse): string {
  return JSON.stringify([part, path, options] satisfies JsonValue);
}

/** @throws ClusterduckError CONFIG_INVALID with the modules' messages. */
export async function assertModulesAccept(uses: readonly ModuleUse[]): Promise<void> {
  const groups = [...groupBy(uses, moduleUseKey).values()];
  const problems: string[] = [];
  while (groups.length > 0)
    problems.push(...(await Promise.all(groups.splice(0, PROCESSES_MAX).map(problemsOf))).flat());
  if (problems.length > 0)
    throw new ClusterduckError("CONFIG_INVALID", `Cannot use the configuration: ${problems.join("; ")}`);
}

async function problemsOf(equalUses: readonly [ModuleUse, ...ModuleUse[]]): Promise<readonly string[]> {
  const [{ part, path, options }] = equalUses;
  if (path === null) return [];
  const { answer } = await callModule(
    { path, env: inheritedEnvironment(), timeoutMs: VALIDATION_TIMEOUT_MS, outputBytes: OUTPUT_BYTES },
    { part, wish: options === null ? "export" : "options", options: options ?? {}, subject: null },
  );
  if (answer.kind === "done") return [];
  return equalUses.map(({ configPath }) => `${configPath}: module ${JSON.stringify(path)}: ${answer.error}`);
}
