import { mkdirSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";

import { ClusterduckError, messageOf } from "../../common/errors.js";
import { homeDirectory } from "../../common/system/current-user.js";
import type { CliIo } from "../io.js";

/** Named connection settings (addresses and credentials), like a kubectl context. Paths are absolute. */
export type CliContext = { readonly [Key in (typeof CONTEXT_KEYS)[number]]?: string | undefined };

export type CliContexts = {
  /** The context to use if neither --context nor DUCK_CONTEXT is set. */
  readonly current?: string | undefined;
  readonly contexts: Readonly<Record<string, CliContext>>;
};

const CONTEXT_KEYS = ["server", "cacert", "cert", "key", "token"] as const;

/** `DUCK_CONTEXTS`, or `clusterduck/contexts.yaml` in the user's XDG configuration directory. */
export function contextsFile(env: CliIo["env"]): string {
  const customPath = env["DUCK_CONTEXTS"] ?? "";
  if (customPath !== "") return customPath;
  const base = env["XDG_CONFIG_HOME"] ?? "";
  return join(base === "" ? join(homeDirectory(env), ".config") : base, "clusterduck", "contexts.yaml");
}

/** Reads the contexts file. A missing file is empty. @throws ClusterduckError CONFIG_INVALID, CONFIG_UNREADABLE */
export async function readContexts(env: CliIo["env"]): Promise<CliContexts> {
  const file = contextsFile(env);
  let raw: string;
  try {
    raw = readFileSync(file, "utf8");
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === "ENOENT") return { contexts: {} };
    throw new ClusterduckError(
      "CONFIG_UNREADABLE",
      `Cannot read contexts from ${file}: ${messageOf(cause)}`,
      { cause },
    );
  }
  const found = await parseYaml(raw, file);
  const { current, contexts = {}, ...others } = isMapping(found) ? found : { "the file": found };
  const [unknownKey] = Object.keys(others);
  if (unknownKey !== undefined) throw invalidFileError(file, `${unknownKey}: expected current and contexts`);
  if (current !== undefined && typeof current !== "string")
    throw invalidFileError(file, "current: expected a name");
  if (!isMapping(contexts)) throw invalidFileError(file, "contexts: expected a context below each name");
  if (current !== undefined && !Object.hasOwn(contexts, current))
    throw invalidFileError(file, `current: context "${current}" does not exist`);
  const entries = Object.entries(contexts).map(([name, context]) => [name, toContext(name, context, file)]);
  return { current, contexts: Object.fromEntries(entries) as CliContexts["contexts"] };
}

function toContext(name: string, raw: unknown, file: string): CliContext {
  if (!isMapping(raw)) throw invalidFileError(file, `contexts.${name}: expected ${CONTEXT_KEYS.join(", ")}`);
  const unknownKey = Object.keys(raw).find((key) => !CONTEXT_KEYS.some((known) => known === key));
  if (unknownKey !== undefined)
    throw invalidFileError(
      file,
      `contexts.${name}: unknown key ${JSON.stringify(unknownKey)}, expected ${CONTEXT_KEYS.join(", ")}`,
    );
  const text = (key: string): string | undefined => {
    const value = raw[key];
    if (value === undefined || (typeof value === "string" && value !== "")) return value;
    throw invalidFileError(file, `contexts.${name}.${key}: expected text`);
  };
  const path = (key: string): string | undefined => {
    const value = text(key);
    return value === undefined ? undefined : resolve(dirname(file), value);
  };
  const token = text("token");
  return {
    server: text("server"),
    cacert: path("cacert"),
    cert: path("cert"),
    key: path("key"),
    ...(token === undefined ? {} : { token }),
  };
}

function isMapping(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Replaces the contexts file and returns its path. @throws ClusterduckError COMMAND_FAILED */
export async function writeContexts(env: CliIo["env"], contexts: CliContexts): Promise<string> {
  const file = contextsFile(env);
  const [{ default: writeFileAtomic }, { stringify }] = await Promise.all([
    import("write-file-atomic"),
    import("../output/yaml.js"),
  ]);
  try {
    mkdirSync(dirname(file), { recursive: true });
    await writeFileAtomic(file, stringify(contexts), { mode: 0o600 });
  } catch (cause) {
    throw new ClusterduckError("COMMAND_FAILED", `Cannot write ${file}: ${messageOf(cause)}`, { cause });
  }
  return file;
}

/** @throws ClusterduckError NOT_FOUND */
export function requireContext(contexts: CliContexts, name: string): CliContext {
  const found = Object.hasOwn(contexts.contexts, name) ? contexts.contexts[name] : undefined;
  if (found !== undefined) return found;
  const names = Object.keys(contexts.contexts).map((each) => JSON.stringify(each));
  throw new ClusterduckError(
    "NOT_FOUND",
    `No context ${JSON.stringify(name)} (available: ${names.join(", ") || "none"})`,
    { hint: `duckctl contexts set ${name} --server HOST:PORT` },
  );
}

async function parseYaml(raw: string, file: string): Promise<unknown> {
  // Imported lazily, so that users without a contexts file do not load the YAML parser.
  const { parse } = await import("../output/yaml.js");
  try {
    return (parse(raw) as unknown) ?? {};
  } catch (thrown) {
    throw invalidFileError(file, messageOf(thrown));
  }
}

function invalidFileError(file: string, problem: string): ClusterduckError {
  return new ClusterduckError("CONFIG_INVALID", `Invalid contexts file ${file}: ${problem}`, {
    hint: "fix or remove the file, then run duckctl contexts set NAME --server HOST:PORT",
  });
}
