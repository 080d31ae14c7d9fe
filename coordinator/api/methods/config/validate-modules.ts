import type { JsonObject, JsonValue } from "../../../../common/config/json.js";
import type { ReplicatedConfig } from "../../../../common/config/model.js";
import { ClusterduckError } from "../../../../common/errors.js";
import type { ModuleExport } from "../../../../common/extension/messages.js";
import { callModule } from "../../../../common/extension/run-module.js";
import { inheritedEnvironment } from "../../../../common/system/inherited-environment.js";
import type { ControlContext } from "../../context.js";
import { requireFeature } from "../../rpc/feature-gate.js";

const VALIDATION_TIMEOUT_MS = 30_000;
const OUTPUT_BYTES = 4 * 1024;

/** One use of an extension module in a configuration. */
type ModuleUse = {
  readonly configPath: string;
  readonly part: ModuleExport;
  /** The module's file. Null if the module is not installed on this host. */
  readonly path: string | null;
  readonly options: JsonObject;
};

/**
 * Lets the extension modules on this host validate their options in a new configuration. Unchanged uses are skipped, so
 * they never block an unrelated change.
 * @throws ClusterduckError CONFIG_INVALID with the modules' messages, or the errors of `requireFeature`.
 */
export async function validateModules(
  context: Pick<ControlContext, "replica" | "clock" | "extensions">,
  config: ReplicatedConfig,
): Promise<void> {
  const uses = usesIn(config, context.extensions);
  if (uses.length === 0) return;
  await requireFeature(context, "modules", "custom modules");
  const unchanged = new Set(usesIn(context.replica.state.config.value, context.extensions).map(keyOf));
  const results = await Promise.all(uses.filter((use) => !unchanged.has(keyOf(use))).map(validateUse));
  const problems = results.flat();
  if (problems.length > 0)
    throw new ClusterduckError("CONFIG_INVALID", `Cannot use the configuration: ${problems.join("; ")}`);
}

function usesIn(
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

function keyOf({ part, path, options }: ModuleUse): string {
  return JSON.stringify([part, path, options] satisfies JsonValue);
}

async function validateUse({ configPath, part, path, options }: ModuleUse): Promise<readonly string[]> {
  if (path === null) return [];
  const { answer } = await callModule(
    { path, env: inheritedEnvironment(), timeoutMs: VALIDATION_TIMEOUT_MS, outputBytes: OUTPUT_BYTES },
    { part, wish: "options", options, subject: null },
  );
  return answer.kind === "done" ? [] : [`${configPath}: module ${JSON.stringify(path)}: ${answer.error}`];
}
