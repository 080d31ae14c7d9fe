import { isObject } from "../../common/config/preprocess.js";
import type { JsonValue, ModuleConfig } from "../../common/config/model.js";
import { callModule } from "../../common/extension/run-module.js";
import { inheritedEnvironment } from "../../common/system/inherited-environment.js";
import type { RenderedFile } from "../../common/model/delivery.js";
import { combinedText } from "../../common/model/file-texts.js";
import { generationOf } from "../../common/model/generation.js";
import type { Applier, ApplierOptions } from "../applier.js";

const RENDER_MS = 30_000;
const OUTPUT_BYTES = 4 * 1024;

/**
 * Has a module that this host's own configuration names write the files, from the JSON that was rendered for it. They are
 * then judged, replaced and taken like those of any template. Coordinators know the JSON's generation only, so that is
 * what is told of the files that came from it.
 */
export function writtenByModule(
  files: Applier,
  module: ModuleConfig,
  { balancer, clock }: Pick<ApplierOptions, "balancer" | "clock">,
): Applier {
  let newest = { ordered: "", written: "" };
  /** Orders reach the files as they came, however long each took to write. */
  let before: Promise<unknown> = Promise.resolve();
  const observe: Applier["observe"] = async () => {
    const seen = await files.observe();
    const { appliedGeneration, observedGeneration } = seen;
    return { ...seen, ...asOrdered({ appliedGeneration, observedGeneration }, newest) };
  };
  return {
    apply: async (bundle, signal) => {
      const startedMs = clock.monotonicMs();
      const writing = write(module, combinedText(bundle.files), signal);
      const turn = before.then(() => writing);
      before = turn.catch(() => undefined);
      const written = await turn;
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
      const mine = (newest = { ordered: bundle.generation, written: generation });
      const outcome = await files.apply({ ...bundle, files: written, generation }, signal);
      return { ...outcome, wantedGeneration: bundle.generation, ...asOrdered(outcome, mine) };
    },
    observe,
    health: () => files.health(),
  };
}

type Generations = { readonly appliedGeneration: string; readonly observedGeneration: string };

function asOrdered(
  { appliedGeneration, observedGeneration }: Generations,
  { ordered, written }: { readonly ordered: string; readonly written: string },
): Generations {
  const told = (generation: string): string => (generation === written ? ordered : generation);
  return { appliedGeneration: told(appliedGeneration), observedGeneration: told(observedGeneration) };
}

/** The files; in words why there are none. */
async function write(
  { path, options }: ModuleConfig,
  json: string,
  signal: AbortSignal,
): Promise<readonly RenderedFile[] | string> {
  let subject: JsonValue;
  try {
    subject = JSON.parse(json) as JsonValue;
  } catch {
    return 'the module needs JSON input, but "template" does not produce JSON; remove the "template" key';
  }
  const { answer } = await callModule(
    { path, env: inheritedEnvironment(), timeoutMs: RENDER_MS, outputBytes: OUTPUT_BYTES, signal },
    { part: "proxyKind", wish: "run", options, subject },
  );
  if (answer.kind === "failed") return answer.error;
  const { value } = answer;
  if (typeof value === "string") return [{ role: "config", text: value }];
  const texts = Object.entries(isObject(value) ? value : {});
  const files = texts.flatMap(([name, text]) =>
    typeof text === "string" ? [{ role: "config", name, text } as const] : [],
  );
  const isWhole = files.length > 0 && files.length === texts.length;
  return isWhole ? files : "it must return a string, or an object that maps file names to strings";
}
