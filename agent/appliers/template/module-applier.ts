import { isObject } from "../../../common/config/yaml/preprocess.js";
import type { JsonValue } from "../../../common/config/json.js";
import type { ModuleConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import { tryOr } from "../../../common/errors.js";
import { callModule } from "../../../common/extension/run-module.js";
import { inheritedEnvironment } from "../../../common/system/inherited-environment.js";
import type { RenderedFile } from "../../../common/model/delivery.js";
import { combinedText } from "../../../common/model/file-texts.js";
import { generationOf } from "../../../common/model/generation.js";
import type { Applier, ApplierOptions, ObservedProxy } from "../applier.js";

const RENDER_MS = 30_000;
const OUTPUT_BYTES = 4 * 1024;

/**
 * Wraps an applier so that an extension module, configured on this host, generates its files from the rendered JSON.
 * Coordinators know only the JSON's generation, so results report that instead of the files' generation.
 */
export function withModule(
  fileApplier: Applier,
  module: ModuleConfig,
  { balancer, clock, logger }: Pick<ApplierOptions, "balancer" | "clock" | "logger">,
): Applier {
  let latestGenerations = { input: "", written: "" };
  /** Keeps bundles in arrival order, however long the module takes for each. */
  let previous: Promise<unknown> = Promise.resolve();
  const observe: Applier["observe"] = async () =>
    withInputGenerations(await fileApplier.observe(), latestGenerations);
  return {
    apply: async (bundle, signal) => {
      const startedMs = clock.monotonicMs();
      const generating = generateFiles(module, combinedText(bundle.files), signal, logger);
      const inOrder = previous.then(() => generating);
      previous = inOrder.catch(() => undefined);
      const written = await inOrder;
      if (typeof written === "string") {
        const { appliedGeneration, observedGeneration } = await observe();
        return {
          balancer,
          wantedGeneration: bundle.generation,
          method: "refused",
          appliedGeneration,
          observedGeneration,
          warnings: [],
          fencing: bundle.fencing,
          error: `Module ${JSON.stringify(module.path)} produced no files: ${written}`,
          durationMs: clock.monotonicMs() - startedMs,
        };
      }
      const generation = generationOf(combinedText(written));
      const current = (latestGenerations = { input: bundle.generation, written: generation });
      const outcome = await fileApplier.apply({ ...bundle, files: written, generation }, signal);
      return { ...withInputGenerations(outcome, current), wantedGeneration: bundle.generation };
    },
    observe,
    health: () => fileApplier.health(),
  };
}

function withInputGenerations<Result extends ObservedProxy>(
  result: Result,
  { input, written }: { readonly input: string; readonly written: string },
): Result {
  const toInput = (generation: string): string => (generation === written ? input : generation);
  return {
    ...result,
    appliedGeneration: toInput(result.appliedGeneration),
    observedGeneration: toInput(result.observedGeneration),
  };
}

/** Calls the module. Returns the files, or an error message. */
async function generateFiles(
  { path, options }: ModuleConfig,
  json: string,
  signal: AbortSignal,
  logger: ApplierOptions["logger"],
): Promise<readonly RenderedFile[] | string> {
  const subject = tryOr<JsonValue | undefined>(() => JSON.parse(json) as JsonValue, undefined);
  if (subject === undefined)
    return 'the module needs JSON input, but "template" does not produce JSON; remove the "template" key';
  const { answer } = await callModule(
    { path, env: inheritedEnvironment(), timeoutMs: RENDER_MS, outputBytes: OUTPUT_BYTES, signal, logger },
    { part: "proxyKind", wish: "run", options, subject },
  );
  if (answer.kind === "failed") return answer.error;
  const { value } = answer;
  if (typeof value === "string") return [{ role: "config", text: value }];
  const texts = Object.entries(isObject(value) ? value : {});
  const fileApplier = texts.flatMap(([name, text]) =>
    typeof text === "string" ? [{ role: "config", name, text } as const] : [],
  );
  const isValid = fileApplier.length > 0 && fileApplier.length === texts.length;
  return isValid ? fileApplier : "it must return a string, or an object that maps file names to strings";
}
