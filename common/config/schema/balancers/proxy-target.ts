import * as z from "zod";
import { mapValues } from "../../../map-values.js";
import { CONFIG_DEFAULTS } from "../../defaults.js";
import { PROXY_RULES } from "../../proxies/proxy-rules.js";
import type { ProxyType } from "../../proxies/proxy-rules.js";
import { printValue, printedAs } from "../codec.js";
import type { ModelOf } from "../codec.js";
import { shownDefaults } from "../hints.js";
import { defaulted, key, nullable, optional, optionalOr, section } from "../keys.js";
import type { FieldsOf } from "../keys.js";
import type { Place, ReportKey } from "../place.js";
import {
  TIMER,
  delay,
  durationOr,
  line,
  oneOrMore,
  oneOrNamed,
  opaqueOptions,
  path,
  timer,
} from "../values.js";

/* A proxy on this host: the file that clusterduck manages, and how to validate and reload it. */

export type ReloadConfig =
  /** Master-worker mode with a master CLI socket (`haproxy -W -S /path`). */
  | { readonly kind: "master"; readonly socket: string; readonly timeoutMs?: number }
  /** Sends the proxy's reload signal to the master process in the PID file. */
  | { readonly kind: "pidFile"; readonly path: string; readonly timeoutMs?: number }
  /** Runs a user-defined command. Exit code 0 means success. */
  | { readonly kind: "command"; readonly command: string; readonly timeoutMs: number }
  /** Write the file only. */
  | { readonly kind: "none" };

const RELOAD_METHODS = "master: SOCKET, pid_file: FILE, command: COMMAND, or none";

const reloadMethod = z
  .union(
    [
      z.literal("none"),
      z.strictObject({
        master: path.describe("HAProxy's master socket (`haproxy -W -S PATH`)"),
        timeout: timer
          .optional()
          .describe("Time limit of a reload through `master`")
          .register(shownDefaults, { value: CONFIG_DEFAULTS.balancer.masterReloadTimeoutMs }),
      }),
      z.strictObject({
        pid_file: path.describe("PID file of the process that gets SIGUSR2 (HAProxy) or SIGHUP (others)"),
        timeout: timer
          .optional()
          .describe("Time limit of a reload through `pid_file`")
          .register(shownDefaults, { value: CONFIG_DEFAULTS.balancer.newWorkerTimeoutMs }),
      }),
      z.strictObject({
        command: line.min(1).describe("Shell command that reloads the proxy. Exit code 0 means success"),
        timeout: durationOr(CONFIG_DEFAULTS.balancer.reloadCommandTimeoutMs, TIMER).describe(
          "Time limit of the reload `command`",
        ),
      }),
    ],
    `is not a valid reload method: use ${RELOAD_METHODS}`,
  )
  .transform((value): ReloadConfig => {
    if (value === "none") return { kind: "none" };
    const limit = value.timeout === undefined ? {} : { timeoutMs: value.timeout };
    if ("master" in value) return { kind: "master", socket: value.master, ...limit };
    if ("pid_file" in value) return { kind: "pidFile", path: value.pid_file, ...limit };
    return { kind: "command", command: value.command, timeoutMs: value.timeout };
  });

function printReload(reload: ReloadConfig): unknown {
  if (reload.kind === "none") return "none";
  const timeout = printValue(timer, reload.timeoutMs);
  if (reload.kind === "master") return { master: reload.socket, timeout };
  return reload.kind === "pidFile"
    ? { pid_file: reload.path, timeout }
    : { command: reload.command, timeout };
}

const userModule = z.union([
  path.transform((value) => ({ path: value, options: {} })),
  z.strictObject({ path: path.describe("Module file or npm package directory"), options: opaqueOptions }),
]);
/** A user-provided JavaScript module: a file, or the folder of an npm package. */
export type ModuleConfig = ModelOf<typeof userModule>;

/** The host-specific keys, of a load balancer with `deliver: local` and of an agent's proxy. */
export const targetKeys = {
  reload: optionalOr("reload", printedAs(reloadMethod, printReload), { kind: "none" }).describe(
    "How to reload the proxy. Required where the file is written, except for Envoy",
  ),
  module: optional("module", userModule).describe(
    "Type `template`: a JavaScript module that renders the file",
  ),
  program: optionalOr("program", path, "").describe(
    "The proxy's executable, which validates each new file. Default: the same as `type`",
  ),
  extraFiles: defaulted("extra_files", oneOrMore(path), []).describe(
    "Other files that the proxy loads, such as `nginx.conf`",
  ),
  quietMs: defaulted("quiet", delay, "200ms").describe(
    "Wait this long to batch further changes. Removals are applied immediately",
  ),
  quietMaxMs: defaulted("quiet_max", delay, "2s").describe("Longest delay that `quiet` can add to a change"),
  reloadEveryMs: defaulted("reload_every", delay, "1s").describe(
    "Minimum interval between reloads, each of which leaves an old worker draining. A new primary, or nginx without a usable server, does not wait",
  ),
  statsSocket: nullable("stats_socket", path).describe(
    "HAProxy's runtime API socket, for changes without a reload",
  ),
  health: optionalOr("health", line.min(1), "").describe(
    "Shell command that exits with 0 while the proxy works. Changed settings that make it fail are rolled back",
  ),
  healthTimeoutMs: optional("health_timeout", timer)
    .showDefault(CONFIG_DEFAULTS.balancer.healthTimeoutMs)
    .describe("Time limit of `health`"),
  validateTimeoutMs: optional("validate_timeout", timer)
    .showDefault(CONFIG_DEFAULTS.balancer.validateTimeoutMs)
    .describe("Time limit of the validation by `program` or `check`"),
};

export type ProxyTargetConfig = FieldsOf<typeof targetKeys> & {
  readonly path: string;
  /** Paths, by name, of several files that are replaced together. `path` then repeats the first entry. */
  readonly files?: Readonly<Record<string, string>>;
  /** With type `template`, a command that validates $FILE, or the directory $FILES. Empty if there is none. */
  readonly check: string;
};

export const filePath = oneOrNamed(path).refine(
  (value) => typeof value === "string" || new Set(Object.values(value)).size === Object.keys(value).length,
  "lists the same path twice: each file needs its own path",
);

export const fileCheck = line
  .min(1)
  .describe(
    "Type `template`: a command that validates the new file (`$FILE`) or the directory of new files (`$FILES`)",
  );

export const proxyType = z.enum(Object.keys(PROXY_RULES) as [ProxyType, ...ProxyType[]]);

const proxyKeys = {
  type: defaulted("type", proxyType, "haproxy").describe("The type of its load balancer"),
  path: key("path", filePath).describe(
    "The file to write, or the file with the marker lines. Type `template` also accepts paths by name",
  ),
  ...targetKeys,
  check: optionalOr("check", fileCheck, ""),
};

/** An entry of `agent.proxies`: a local proxy that the agent may configure. */
export const proxyTarget = section(proxyKeys)
  .check((value, report) => {
    checkReload(value.type, value.reload, report);
    checkTemplateKeys(value, report);
    const unsupported = PROXY_RULES[value.type].unsupportedKeys.stats_socket;
    if (value.stats_socket !== undefined && unsupported !== undefined) report("stats_socket", unsupported);
  })
  .map((fields, place) => ({ type: fields.type, ...toTarget(fields, place) }));
export type AgentProxyConfig = ModelOf<typeof proxyTarget>;

export function checkReload(type: ProxyType, reload: ReloadConfig | undefined, report: ReportKey): void {
  const { title, reloadSignal } = PROXY_RULES[type];
  const { kind } = reload ?? { kind: reloadSignal === null ? "none" : undefined };
  if (kind === undefined)
    report("reload", `is missing: set a reload method for ${title} (${RELOAD_METHODS})`);
  else if (reloadSignal === null && kind !== "none")
    report("reload", `is not needed, because ${title} watches its files: remove it`);
  else if (kind === "master" && type !== "haproxy")
    report("reload", `${title} has no master socket: use pid_file: FILE, command: COMMAND, or none`);
}

export function checkTemplateKeys(
  value: Record<"type" | "check" | "path" | "module", unknown>,
  report: ReportKey,
): void {
  if (value.type === "template") return;
  if (typeof value.check === "string")
    report("check", "must be true or false: a validation command applies only to type: template");
  if (typeof value.path === "object")
    report("path", "must be a single path: multiple files require type: template");
  if (value.module !== undefined) report("module", "applies only to type: template: remove it");
}

/** Resolves the paths. A relative path that cannot be resolved is reported at the load balancer. */
export function toTarget(
  { type, path, ...fields }: FieldsOf<typeof proxyKeys>,
  place: Place,
): ProxyTargetConfig {
  const resolve = (each: string): string => place.resolve(each);
  const program = fields.program || PROXY_RULES[type].program;
  const target = {
    ...fields,
    path: resolve(typeof path === "string" ? path : (Object.values(path)[0] ?? "")),
    ...(typeof path !== "string" && { files: mapValues(path, resolve) }),
    ...(fields.module && { module: { ...fields.module, path: resolve(fields.module.path) } }),
    // A bare program name is looked up in PATH.
    program: program.includes("/") ? resolve(program) : program,
    extraFiles: fields.extraFiles.map(resolve),
    reload: resolveReload(fields.reload, place),
    statsSocket: fields.statsSocket && resolve(fields.statsSocket),
  };
  checkSocketLength(target.statsSocket ?? "", place.at("stats_socket"));
  if (target.reload.kind === "master") checkSocketLength(target.reload.socket, place.at("reload", "master"));
  return target;
}

function resolveReload(reload: ReloadConfig, place: Place): ReloadConfig {
  if (reload.kind === "master") return { ...reload, socket: place.resolve(reload.socket) };
  return reload.kind === "pidFile" ? { ...reload, path: place.resolve(reload.path) } : reload;
}

/** The kernel allows 107 bytes, but HAProxy first binds to a temporary name that is longer. */
const SOCKET_PATH_BYTES_MAX = 97;

function checkSocketLength(path: string, place: Place): void {
  const bytes = Buffer.byteLength(path);
  if (bytes <= SOCKET_PATH_BYTES_MAX) return;
  place.report(
    `the path ${JSON.stringify(path)} has ${bytes} bytes, the limit for an HAProxy socket is ${SOCKET_PATH_BYTES_MAX}: use a shorter one, such as /run/haproxy/admin.sock`,
  );
}
