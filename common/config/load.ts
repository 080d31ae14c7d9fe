import { hostname } from "node:os";
import { dirname, isAbsolute, resolve } from "node:path";
import { setFlagsFromString } from "node:v8";
import { homeDirectory } from "../system/current-user.js";
import { isExtensionKey, isObject, objectOf, preprocess } from "./yaml/preprocess.js";
import { secretVariableValues, withSecretValues } from "./secrets/variables.js";
import { crossCheck } from "./problems/cross-checks.js";
import { CONFIG_DEFAULTS } from "./defaults.js";
import type { Environment } from "./yaml/expand.js";
import { coerceTypes } from "./yaml/coerce.js";
import { parseOptionsFor, validateInChunks } from "./problems/chunked-validation.js";
import type { JsonObject, KeyPath } from "./json.js";
import type { FileConfig } from "./model.js";
import { normalise } from "./normalise.js";
import { ConfigError, formatPath } from "./problems/problem.js";
import type { ConfigProblem, ConfigWarning } from "./problems/problem.js";
import { assertConfigSize, readConfigText } from "./files/read-file.js";
import { fileSchema, TOP_LEVEL_KEYS } from "./schema.js";
import { CLUSTER_KEYS } from "./schema/cluster.js";
import { SchemaShape } from "./yaml/shape.js";
import { yamlValue } from "./yaml/raw-scalar.js";
import { defaultStateDir } from "./files/state-dir.js";
import { checkYamlLimits } from "./yaml/limits.js";
import { TooManyProblems, YamlProblems } from "./problems/yaml-problems.js";
import type { ReportProblem } from "./problems/yaml-problems.js";
import { YamlSource } from "./yaml/source.js";
import { reportIssues } from "./problems/zod-problems.js";

const DAEMON_PATH_KEYS: ReadonlySet<string> = new Set(["data_dir", "state_dir", "pid_file"]);
const FILE_SHAPE = new SchemaShape([fileSchema]);
/** Characters at the start of a long text that are checked before all of it is parsed. */
const SAMPLE_LENGTH = 16 * 1024;

/**
 * Reads and validates a configuration. Relative paths are resolved against the file's directory.
 * @throws ConfigError (CONFIG_INVALID) that lists all problems
 * @throws ClusterduckError CONFIG_UNREADABLE if the file is missing or cannot be read as text
 */
export function readFileConfig(path: string, env: Environment = process.env): FileConfig {
  return parseConfigText(readConfigText(path), resolve(path), env);
}

/** Reads only `coordinator` and `agent`, to locate a daemon even if the file is invalid. Never throws. */
export function readDaemonSections(path: string, env: Environment = process.env): FileConfig {
  const fileName = resolve(path);
  try {
    const fullText = readConfigText(path);
    const violation = checkYamlLimits(fullText);
    const text = violation === null ? fullText : fullText.slice(0, Math.min(violation.offset, SAMPLE_LENGTH));
    const problems = new YamlProblems(text, fileName);
    const source = new YamlSource(text, env, problems, {
      sections: ["coordinator", "agent"],
      errorsBefore: 0,
    });
    const config = isObject(source.data) ? validate(source, source.data, problems, env) : undefined;
    if (config !== undefined && problems.problems.length === 0) return config;
    const paths = daemonPathsOf(source.data, problems);
    const located = validate(source, paths, new YamlProblems(text, fileName), env);
    if (located !== undefined) return located;
  } catch {
    // Fall back to the defaults.
  }
  return parseConfigText("", fileName, env);
}

/** The valid settings that locate a daemon's files, so that a mistake in another setting does not hide them. */
function daemonPathsOf(data: YamlSource["data"], { problems }: YamlProblems): JsonObject {
  const pathsIn = (name: string): JsonObject =>
    Object.fromEntries(
      Object.entries(objectOf(objectOf(data)[name])).filter(
        ([key]) => DAEMON_PATH_KEYS.has(key) && !problems.some(({ path }) => path === `${name}.${key}`),
      ),
    );
  return { coordinator: pathsIn("coordinator"), agent: pathsIn("agent") };
}

/**
 * Parses and validates a text. `fileName` appears in messages and, if absolute, anchors relative paths.
 * @throws ConfigError that lists all problems
 */
export function parseConfigText(text: string, fileName: string, env: Environment = process.env): FileConfig {
  assertConfigSize(fileName, Buffer.byteLength(text));
  const yaml = text.startsWith("\ufeff") ? text.slice(1) : text;
  assertYamlLimits(yaml, fileName);
  if (yaml.length > 8 * SAMPLE_LENGTH) {
    const early = problemsOfSample(yaml.slice(0, SAMPLE_LENGTH), fileName, env);
    if (early !== null) throw new ConfigError(fileName, early.sort(byPosition));
    // In a long list, V8 mistakes the schema's temporary objects for long-lived ones, which costs 1 kB per node.
    setFlagsFromString("--no-allocation-site-pretenuring");
  }
  const collector = new YamlProblems(yaml, fileName);
  const config = read(yaml, collector, env);
  if (config === undefined) throw new ConfigError(fileName, collector.problems.sort(byPosition));
  return config;
}

/** @throws ConfigError */
function assertYamlLimits(yaml: string, fileName: string): void {
  const violation = checkYamlLimits(yaml);
  if (violation === null) return;
  const { offset, message } = violation;
  const collector = new YamlProblems(yaml, fileName);
  collector.add([offset, offset + 1], [], `the file ${message}`, { isLineHidden: true });
  throw new ConfigError(fileName, collector.problems);
}

/** @returns Undefined if there are problems, which `collector` then has. */
function read(yaml: string, collector: YamlProblems, env: Environment): FileConfig | undefined {
  try {
    const source = new YamlSource(yaml, env, collector);
    const data = source.data === undefined ? undefined : (yamlValue(source.data) ?? {});
    if (data !== undefined && !isObject(data)) collector.report([], NOT_A_MAPPING);
    const config = isObject(data) ? validate(source, data, collector, env) : undefined;
    if (collector.problems.length > 0 || config === undefined) return undefined;
    const secrets = new Set([...secretVariableValues(yaml, env), ...source.secretAttributes]);
    const warnings = collector.warnings.sort(byPosition);
    return { ...withSecretValues(config, secrets), ...(warnings.length > 0 && { warnings }) };
  } catch (thrown) {
    if (!(thrown instanceof TooManyProblems)) throw thrown;
  }
  return undefined;
}

/** The problems at the start of a long text, if they are too many to justify parsing the rest. Otherwise null. */
function problemsOfSample(sample: string, fileName: string, env: Environment): ConfigProblem[] | null {
  const collector = new YamlProblems(sample, fileName);
  try {
    // Truncating the text causes syntax errors near its end.
    const source = new YamlSource(sample, env, collector, { errorsBefore: SAMPLE_LENGTH - 256 });
    if (isObject(source.data)) prepare(source, source.data, collector);
  } catch (thrown) {
    if (!(thrown instanceof TooManyProblems)) throw thrown;
    return collector.problems;
  }
  return null;
}

/** Converts the data to the layout and types that the schema expects. @throws TooManyProblems */
function prepare(source: YamlSource, data: JsonObject, collector: YamlProblems) {
  const { data: preprocessed, pathInFile, topLevelClusterNames } = preprocess(data, source.anchorKeys);
  source.reportDeferred(topLevelClusterNames);
  for (const name of topLevelClusterNames.filter(isExtensionKey))
    collector.warn([name], EXTENSION_AS_CLUSTER, true);
  const typed = coerceTypes(FILE_SHAPE, preprocessed, {
    refuse: (path, message) => collector.report(pathInFile(path), message),
    warn: (path, message, isAboutKey) => collector.warn(pathInFile(path), message, isAboutKey),
  }) as JsonObject;
  // These values could not be read. Validating their placeholders would only repeat the problem.
  const failedPaths = new Set(collector.problems.map((problem) => problem.path));
  const report: ReportProblem = (path, message, details) => {
    if (failedPaths.size > 0 && failedPaths.has(formatPath(pathInFile(path)))) return;
    collector.report(pathInFile(path), isStrayClusterKey(path) ? STRAY_CLUSTER_KEY : message, details);
  };
  const manyIssues = validateInChunks(FILE_SHAPE, typed);
  if (manyIssues === null) return { typed, report };
  reportIssues(manyIssues, typed, report);
  throw new TooManyProblems();
}

function validate(
  source: YamlSource,
  data: JsonObject,
  collector: YamlProblems,
  env: Environment,
): FileConfig | undefined {
  const { typed, report } = prepare(source, data, collector);
  const parsed = fileSchema.safeParse(typed, parseOptionsFor(typed));
  if (!parsed.success) reportIssues(parsed.error.issues, typed, report);
  crossCheck(typed, report);
  if (!parsed.success || collector.problems.length > 0) return undefined;
  const baseDirectory = isAbsolute(collector.fileName) ? dirname(collector.fileName) : null;
  const stateDirs = {
    coordinator: defaultStateDir(CONFIG_DEFAULTS.coordinator.dataDir, "coordinator", env),
    agent: defaultStateDir(CONFIG_DEFAULTS.agent.stateDir, "agent", env),
  };
  const home = (): string => homeDirectory(env);
  return normalise(parsed.data, { baseDirectory, home, hostName: hostname(), stateDirs }, report);
}

const NOT_A_MAPPING =
  "expected a mapping with clusters, balancers, notifications, transports, coordinator or agent";
const STRAY_CLUSTER_KEY = "is a cluster setting: move it under clusters.NAME";
const EXTENSION_AS_CLUSTER =
  "is read as a cluster, although top-level x- keys are meant for anchors: move it under clusters, or remove it";

function isStrayClusterKey(path: KeyPath): boolean {
  const [key] = path;
  return path.length === 1 && !TOP_LEVEL_KEYS.includes(String(key)) && CLUSTER_KEYS.includes(String(key));
}

function byPosition(left: ConfigWarning, right: ConfigWarning): number {
  return left.line - right.line || left.column - right.column;
}
