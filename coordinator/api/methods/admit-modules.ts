import type { JsonObject, JsonValue, ReplicatedConfig } from "../../../common/config/model.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { ModuleExport } from "../../../common/extension/messages.js";
import { callModule } from "../../../common/extension/run-module.js";
import { inheritedEnvironment } from "../../../common/system/inherited-environment.js";
import type { ControlContext } from "../context.js";
import { knownToAll } from "../rpc/feature-gate.js";

const JUDGE_MS = 30_000;
const OUTPUT_BYTES = 4 * 1024;

/** A module, and what it is told, somewhere in a configuration. */
type Use = {
  readonly place: string;
  readonly part: ModuleExport;
  /** Null: it lies on other hosts only. */
  readonly path: string | null;
  readonly options: JsonObject;
};

/**
 * Has the modules that a configuration names judge their options before anybody relies on them, as far as they lie on this
 * host. What runs already is not judged again, so it never stands in the way of another change.
 * @throws ClusterduckError CONFIG_INVALID in the modules' words; or as `knownToAll`.
 */
export async function admitModules(
  context: Pick<ControlContext, "replica" | "clock" | "extensions">,
  config: ReplicatedConfig,
): Promise<void> {
  const uses = usesIn(config, context.extensions);
  if (uses.length === 0) return;
  await knownToAll(context, "modules", "custom modules");
  const known = new Set(usesIn(context.replica.state.config.value, context.extensions).map(keyOf));
  const judged = await Promise.all(uses.filter((use) => !known.has(keyOf(use))).map(problemsOf));
  const problems = judged.flat();
  if (problems.length > 0)
    throw new ClusterduckError("CONFIG_INVALID", `Cannot use the configuration: ${problems.join("; ")}`);
}

function usesIn(
  { clusters, balancers }: ReplicatedConfig,
  extensions: Readonly<Record<string, string>>,
): readonly Use[] {
  return [
    ...Object.entries(clusters).flatMap(([name, { checks, triggers }]) => [
      ...checks.flatMap(({ type, id, options }): readonly Use[] => {
        if (type !== "module") return [];
        const { module } = options;
        const path = (typeof module === "string" ? extensions[module] : null) ?? null;
        const place = `clusters.${name}.health_checks: ${id}`;
        return [{ place, part: "check", path, options: (options["options"] ?? {}) as JsonObject }];
      }),
      ...triggers.flatMap(({ id, actions }) =>
        actions.flatMap((action): readonly Use[] => {
          if (action.type !== "module") return [];
          const { path, options } = action;
          return [{ place: `clusters.${name}.triggers: ${id}`, part: "action", path, options }];
        }),
      ),
    ]),
    ...Object.entries(balancers).flatMap(([name, { target }]): readonly Use[] =>
      target?.module === undefined
        ? []
        : [{ place: `balancers.${name}`, part: "proxyKind", ...target.module }],
    ),
  ];
}

function keyOf({ part, path, options }: Use): string {
  return JSON.stringify([part, path, options] satisfies JsonValue);
}

async function problemsOf({ place, part, path, options }: Use): Promise<readonly string[]> {
  if (path === null) return [];
  const { answer } = await callModule(
    { path, env: inheritedEnvironment(), timeoutMs: JUDGE_MS, outputBytes: OUTPUT_BYTES },
    { part, wish: "options", options, subject: null },
  );
  return answer.kind === "done" ? [] : [`${place}: module ${JSON.stringify(path)}: ${answer.error}`];
}
