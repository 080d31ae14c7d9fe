import type { Plugin } from "esbuild";

export function buildPrograms(options?: {
  readonly outdir?: string;
  readonly plugins?: readonly Plugin[];
  readonly hasCodeCache?: boolean;
}): Promise<void>;

/** Main source file by program name. */
export const PROGRAMS: Readonly<Record<string, string>>;
