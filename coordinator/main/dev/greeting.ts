import { basename } from "node:path";
import { isSea } from "node:sea";
import { nodeKey } from "../../../common/model/node.js";
import { shellArg } from "../../../common/text/shell-quote.js";
import type { Example } from "./example.js";
import { REDIS_CLUSTER } from "./example.js";
import type { ExampleService } from "./example-services.js";
import type { DemoState } from "./readiness.js";

export type GreetingOptions = {
  /** The command that runs duckctl in the user's directory. */
  readonly duckctl: string;
  /** The value for DUCK_SERVER. Null if the coordinator listens at duckctl's default address. */
  readonly server: string | null;
  /** Returns the command that installs these packages. */
  readonly install: (packages: readonly string[]) => string;
  readonly logFile: string;
};

type Demo = Pick<Example, "ports" | "web" | "redis" | "hasProxy">;

type Row = readonly [string, string];
type Exercise = { readonly title: string; readonly steps: readonly Row[] };

/** The text that `npm start` prints: what is running, and what to try. */
export function greeting(example: Demo, state: DemoState, options: GreetingOptions): string {
  const { duckctl, server } = options;
  const primary = example.redis.find((service) => addressOf(service) === state.redis?.primary);
  const exercises = [
    inspectExercise(duckctl),
    ...example.web.slice(0, 1).map((victim) => killWebServerExercise(victim, example, duckctl)),
    ...(primary === undefined ? [] : [killPrimaryExercise(primary, example, duckctl)]),
  ];
  const paragraphs = [
    ["The clusterduck demo is running."],
    table([...serviceRows(example, primary), ["Log", shortPath(options.logFile)]], ""),
    warningLines(example, state, options),
    [
      "Try these in a second terminal, in this directory:",
      ...(server === null ? [] : [`  export DUCK_SERVER=${server}`]),
    ],
    ...exercises.map(({ title, steps }, index) => [`${index + 1}. ${title}`, ...table(steps, "# ")]),
    ["Press Ctrl-C to stop the demo."],
  ];
  const text = paragraphs.filter((lines) => lines.length > 0).map((lines) => lines.join("\n"));
  return `\n${text.join("\n\n")}\n`;
}

function serviceRows({ ports, web, redis, hasProxy }: Demo, primary: ExampleService | undefined): Row[] {
  const rows: Row[] = [["Web UI", `http://127.0.0.1:${ports.http}/`]];
  const webFront = hasProxy ? `http://127.0.0.1:${ports.front.web} → HAProxy → ` : "";
  rows.push(["HTTP", webFront + web.map(addressOf).join(", ")]);
  if (redis.length === 0) return rows;

  const redisFront = hasProxy ? `redis://127.0.0.1:${ports.front.redis} → HAProxy → ` : "";
  rows.push(["Redis", redisFront + (primary === undefined ? "no primary" : `primary ${addressOf(primary)}`)]);
  const replicas = redis.filter((service) => service !== primary);
  return [...rows, ["", `replicas: ${replicas.map(addressOf).join(", ")}`]];
}

function warningLines(
  { redis, hasProxy }: Demo,
  state: DemoState,
  { duckctl, install }: GreetingOptions,
): string[] {
  const lines = state.unhealthy.map(
    (node) => `${nodeKey(node)} is not healthy. To see why: ${duckctl} explain ${node.addr}`,
  );
  if (state.redis?.isReady === false)
    lines.push(`Redis is not ready for a failover. To see why: ${duckctl} failovers check ${REDIS_CLUSTER}`);
  if (state.proxy?.isInSync === false) lines.push(`HAProxy is not in sync. To see why: ${duckctl} status`);
  const missing = [...(hasProxy ? [] : ["haproxy"]), ...(redis.length > 0 ? [] : ["redis-server"])];
  if (missing.length > 0)
    lines.push(
      `Not installed: ${missing.join(", ")}. For the full demo, run this and restart:`,
      `  ${install(missing)}`,
    );
  return lines;
}

function inspectExercise(duckctl: string): Exercise {
  return {
    title: "See the current state",
    steps: [
      [`${duckctl} status`, "clusters, load balancers and problems"],
      [`${duckctl} dashboard`, "opens the web UI, signed in"],
    ],
  };
}

function killWebServerExercise(victim: ExampleService, { hasProxy, ports }: Demo, duckctl: string): Exercise {
  const request: Row = [`curl http://127.0.0.1:${ports.front.web}/`, "the other server responds"];
  // The single executable contains Node, and the host may have no other.
  const node = isSea() ? victim.command[0] : "node";
  return {
    title: "Kill a web server",
    steps: [
      [`kill -9 ${victim.process.pid ?? ""}`, "it is taken out of rotation"],
      ...(hasProxy ? [request] : []),
      [`${duckctl} explain ${addressOf(victim)}`, "shows why it is down"],
      [restartCommand(node, victim), "it returns to rotation"],
    ],
  };
}

function killPrimaryExercise(primary: ExampleService, { hasProxy, ports }: Demo, duckctl: string): Exercise {
  const server = basename(primary.command[0]);
  const client = server.replace("-server", "-cli");
  const write: Row = [`${client} -p ${ports.front.redis} SET hello world`, "the new primary accepts writes"];
  return {
    title: "Kill the Redis primary",
    steps: [
      [`kill -9 ${primary.process.pid ?? ""}`, "a replica is promoted"],
      ...(hasProxy ? [write] : []),
      [`${duckctl} failovers show`, "shows each step of the failover"],
      [restartCommand(server, primary, "> /dev/null"), "it rejoins as a replica"],
    ],
  };
}

function addressOf({ port }: ExampleService): string {
  return `127.0.0.1:${port}`;
}

/** A shell command that starts the service in the background. */
function restartCommand(program: string, { command }: ExampleService, ...redirections: string[]): string {
  const words = [program, ...command.slice(1).map(shortPath)];
  return [...words.map(shellArg), ...redirections, "&"].join(" ");
}

/** Makes a path below the current directory relative. */
function shortPath(path: string): string {
  const here = `${process.cwd()}/`;
  return path.startsWith(here) ? path.slice(here.length) : path;
}

/** A longer command does not push the comments of the others beyond 80 columns. */
const ALIGNED_WIDTH_MAX = 46;

function table(rows: readonly Row[], prefix: string): readonly string[] {
  const width = Math.max(...rows.map(([left]) => left.length).filter((each) => each <= ALIGNED_WIDTH_MAX));
  return rows.map(([left, right]) => `  ${left.padEnd(width)}  ${prefix}${right}`);
}
