/** Measures our code beside a library. Each measurement runs in a new process, so that they share no compiled code. */
import { execFile } from "node:child_process";
import { resolve } from "node:path";
import { promisify } from "node:util";
import { build } from "esbuild";
import type { BuildOptions } from "esbuild";
import { mapValues } from "../../../common/map-values.js";
import { median, textTable } from "./figures.js";

/** Values by label. A measured program prints them as JSON. */
export type Figures = Readonly<Record<string, number>>;
export type Sides<Value> = { readonly ours: Value; readonly library: Value };

/** Bundles and minifies like the production build, and returns `outfile`. `source` may be relative to this folder. */
export async function bundleScript(
  source: string,
  outfile: string,
  options: BuildOptions = {},
): Promise<string> {
  await build({
    entryPoints: [resolve(import.meta.dirname, source)],
    outfile,
    bundle: true,
    platform: "node",
    target: "node20.19",
    minifySyntax: true,
    minifyWhitespace: true,
    lineLimit: 160,
    legalComments: "none",
    logLevel: "error",
    ...options,
  });
  return outfile;
}

/** The medians of each side's figures. The sides take turns to go first. @param args The arguments of `node`. */
export async function measureInTurns(
  rounds: number,
  args: Sides<readonly string[]>,
): Promise<Sides<Figures>> {
  const samples: Sides<Figures[]> = { ours: [], library: [] };
  const order = ["ours", "library"] as const;
  for (let round = 0; round < rounds; round++)
    for (const side of round % 2 === 0 ? order : order.toReversed()) {
      // The environment is empty, because dockerode would prefer DOCKER_HOST to the mock's socket.
      const { stdout } = await promisify(execFile)(process.execPath, args[side], { env: {} });
      samples[side].push(JSON.parse(stdout) as Figures);
    }
  return { ours: mediansOf(samples.ours), library: mediansOf(samples.library) };
}

function mediansOf(samples: readonly Figures[]): Figures {
  return mapValues(samples[0] ?? {}, (_, label) => median(samples.map((each) => each[label] ?? Number.NaN)));
}

export function printSides(results: readonly Sides<Figures>[], isJson: boolean): void {
  const rows = results.flatMap(({ ours, library }) =>
    Object.entries(ours).map(([figure, value]) => ({
      figure,
      ours: value,
      library: library[figure] ?? Number.NaN,
    })),
  );
  const format = (value: number): string => String(Number(value.toPrecision(3)));
  const cells = rows.map(({ figure, ours, library }) => [
    figure,
    format(ours),
    format(library),
    ours > 0 ? (library / ours).toFixed(1) : "",
  ]);
  console.log(isJson ? JSON.stringify(rows) : textTable(["", "ours", "library", "ratio"], cells));
}
