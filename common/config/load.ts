import { homedir, hostname } from "node:os";
import { dirname, isAbsolute, resolve } from "node:path";
import { preprocess, isExtensionKey, isObject } from "./preprocess.js";
import { crossCheck } from "./cross-checks.js";
import { CONFIG_DEFAULTS } from "./defaults.js";
import type { Environment } from "./expand.js";
import { interpret } from "./interpret.js";
import { findManyIssues } from "./many-issues.js";
import type { FileConfig, JsonObject, ReplicatedConfig } from "./model.js";
import { normalise } from "./normalise.js";
import { ConfigError, formatPath } from "./problem.js";
import type { PathSegment } from "./problem.js";
import { assertConfigSize, readConfigText } from "./read-file.js";
import { fileSchema, TOP_LEVEL_KEYS } from "./schema.js";
import { CLUSTER_KEYS } from "./schema/cluster.js";
import { Shape } from "./shape.js";
import { yamlValue } from "./spelled.js";
import { defaultStateDir } from "./state-dir.js";
import { findExcess } from "./yaml-limits.js";
import { TooManyProblems, YamlProblems } from "./yaml-problems.js";
import type { ProblemDetails } from "./yaml-problems.js";
import { YamlSource } from "./yaml-source.js";
import { PARSE_OPTIONS, reportIssues } from "./zod-problems.js";

export const emptyReplicatedConfig: ReplicatedConfig = { clusters: {}, balancers: {} };

export type ConfigSource =
  | { readonly path: string; readonly env?: Environment }
  | { readonly text: string; readonly fileName: string; readonly env?: Environment };

const FILE_SHAPE = new Shape([fileSchema]);
/** Characters at the start of a long text that are checked before the whole is parsed. */
const SAMPLE_LENGTH = 16 * 1024;

/**
 * Reads and checks a configuration. Relative paths count from the file's directory.
 * @throws ConfigError (CONFIG_INVALID) with every problem at once
 * @throws ClusterduckError CONFIG_UNREADABLE when the file is not there or cannot be read as text
 */
export function loadConfig(source: ConfigSource): FileConfig {
  const env = source.env ?? process.env;
  return "path" in source
    ? readFileConfig(source.path, env)
    : parseConfigText(source.text, source.fileName, env);
}

/** `loadConfig` of a file, for the daemons. */
export function readFileConfig(path: string, env: Environment = process.env): FileConfig {
  return parseConfigText(readConfigText(path), resolve(path), env);
}

/** The `coordinator` and `agent` sections of an invalid file, to find a daemon's pid file and state. Never throws. */
export function readOwnSections(path: string, env: Environment = process.env): FileConfig {
  const fileName = resolve(path);
  try {
    const whole = readConfigText(path);
    const excess = findExcess(whole);
    const text = excess === null ? whole : whole.slice(0, Math.min(excess.offset, SAMPLE_LENGTH));
    const problems = new YamlProblems(text, fileName);
    const source = new YamlSource(text, env, problems, {
      sections: ["coordinator", "agent"],
      errorsBefore: 0,
    });
    const config = isObject(source.data) ? check(source, source.data, problems, fileName, env) : undefined;
    if (config !== undefined && problems.problems.length === 0) return config;
  } catch {
    // The defaults apply.
  }
  return parseConfigText("", fileName, env);
}

/**
 * Checks the text of a configuration. `fileName` is for messages; when it is absolute, relative paths
 * count from its directory.
 * @throws ConfigError with every problem at once
 */
export function parseConfigText(text: string, fileName: string, env: Environment = process.env): FileConfig {
  assertConfigSize(fileName, Buffer.byteLength(text));
  const yaml = text.startsWith("\ufeff") ? text.slice(1) : text;
  const found = new YamlProblems(yaml, fileName);
  const excess = findExcess(yaml);
  if (excess !== null) {
    found.addUnparsed(excess.offset, `the file ${excess.message}`);
    throw new ConfigError(fileName, found.problems);
  }
  if (yaml.length > 8 * SAMPLE_LENGTH) refuseByStart(yaml, fileName, env);
  try {
    const source = new YamlSource(yaml, env, found);
    const data = source.data === undefined ? undefined : (yamlValue(source.data) ?? {});
    if (data !== undefined && !isObject(data)) found.report([], NO_MAPPING);
    const config = isObject(data) ? check(source, data, found, fileName, env) : undefined;
    if (found.problems.length === 0 && config !== undefined)
      return found.warnings.length === 0 ? config : { ...config, warnings: found.warnings.sort(byPosition) };
  } catch (thrown) {
    if (!(thrown instanceof TooManyProblems)) throw thrown;
  }
  throw new ConfigError(fileName, found.problems.sort(byPosition));
}

/**
 * Parsing a megabyte takes seconds, which is wasted on a text whose beginning is already full of problems.
 * @throws ConfigError with those problems.
 */
function refuseByStart(yaml: string, fileName: string, env: Environment): void {
  const sample = yaml.slice(0, SAMPLE_LENGTH);
  const found = new YamlProblems(sample, fileName);
  try {
    // The cut itself causes syntax errors.
    const source = new YamlSource(sample, env, found, { errorsBefore: SAMPLE_LENGTH - 256 });
    if (isObject(source.data)) prepare(source, source.data, found);
  } catch (thrown) {
    if (!(thrown instanceof TooManyProblems)) throw thrown;
    throw new ConfigError(fileName, found.problems.sort(byPosition));
  }
}

type Report = (path: readonly PathSegment[], message: string, details?: ProblemDetails) => void;

/** Brings the data into the form and types of the schema. @throws TooManyProblems */
function prepare(
  source: YamlSource,
  data: JsonObject,
  found: YamlProblems,
): { readonly typed: JsonObject; readonly report: Report } {
  const { data: arranged, pathInFile, topLevelClusterNames } = preprocess(data, source.anchorKeys);
  source.reportDeferred(topLevelClusterNames);
  for (const name of topLevelClusterNames.filter(isExtensionKey))
    found.warn([name], EXTENSION_AS_CLUSTER, true);
  const typed = interpret(FILE_SHAPE, arranged, {
    refuse: (path, message) => found.report(pathInFile(path), message),
    warn: (path, message, isAboutKey) => found.warn(pathInFile(path), message, isAboutKey),
  }) as JsonObject;
  // These values could not be read. Validating their placeholders would only repeat the problem.
  const unread = new Set(found.problems.map((problem) => problem.path));
  const report: Report = (path, message, details) => {
    if (unread.size > 0 && unread.has(formatPath(pathInFile(path)))) return;
    found.report(pathInFile(path), isStrayClusterKey(path) ? STRAY_CLUSTER_KEY : message, details);
  };
  const manyIssues = findManyIssues(FILE_SHAPE, typed);
  if (manyIssues === null) return { typed, report };
  reportIssues(manyIssues, typed, report);
  throw new TooManyProblems();
}

function check(
  source: YamlSource,
  data: JsonObject,
  found: YamlProblems,
  fileName: string,
  env: Environment,
): FileConfig | undefined {
  const { typed, report } = prepare(source, data, found);
  const parsed = fileSchema.safeParse(typed, PARSE_OPTIONS);
  if (!parsed.success) reportIssues(parsed.error.issues, typed, report);
  crossCheck(typed, report);
  if (!parsed.success || found.problems.length > 0) return undefined;
  const baseDirectory = isAbsolute(fileName) ? dirname(fileName) : null;
  const stateDirs = {
    coordinator: defaultStateDir(CONFIG_DEFAULTS.coordinator.dataDir, "coordinator", env),
    agent: defaultStateDir(CONFIG_DEFAULTS.agent.stateDir, "agent", env),
  };
  const home = (): string => env["HOME"] || homedir();
  return normalise(parsed.data, { baseDirectory, home, hostName: hostname(), stateDirs }, report);
}

const NO_MAPPING =
  "expected a mapping with clusters, balancers, notifications, transports, coordinator or agent";
const STRAY_CLUSTER_KEY = "is a cluster setting: move it under clusters.NAME";
const EXTENSION_AS_CLUSTER =
  "is read as a cluster, although top-level x- keys are meant for anchors: move it under clusters, or remove it";

function isStrayClusterKey(path: readonly PathSegment[]): boolean {
  const [key] = path;
  return path.length === 1 && !TOP_LEVEL_KEYS.includes(String(key)) && CLUSTER_KEYS.includes(String(key));
}

type Position = { readonly line: number; readonly column: number };

function byPosition(left: Position, right: Position): number {
  return left.line - right.line || left.column - right.column;
}
