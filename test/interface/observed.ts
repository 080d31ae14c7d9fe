/** The parts of the public interface that only a running coordinator and agent show. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { promisify } from "node:util";

import { atEnd } from "../support/at-end.js";
import { startCoordinatorProgram, temporaryFolder } from "../support/coordinator-program.js";
import { runDuckctl } from "../support/duckctl.js";
import type { CliResult } from "../support/duckctl.js";
import { freePorts } from "../support/free-port.js";
import { until } from "../support/until.js";
import { ROOT } from "./baseline.js";
import type { Entries } from "./baseline.js";
import { DUCKCTL_CALLS } from "./duckctl-calls.js";
import { openApiEntries, topLevelEntries, valueEntries } from "./json-entries.js";
import type { OpenApi } from "./json-entries.js";

type Owner = Pick<TestContext, "after">;
type System = Awaited<ReturnType<typeof startSystem>>;

/** By the name of the baseline file. */
export async function observedInterface(t: Owner): Promise<Readonly<Record<string, Entries>>> {
  const system = await startSystem(t);
  const triggerInput: unknown = JSON.parse(readFileSync(join(system.folder, "input.json"), "utf8"));
  return {
    "trigger-input": valueEntries("input", triggerInput),
    http: await httpEntries(system),
    "daemon-output": await daemonEntries(system),
    "duckctl-output": await duckctlEntries(system),
  };
}

/** Resolves when every list that is recorded has an item, so that the entries do not depend on timing. */
async function startSystem(t: Owner) {
  const folder = temporaryFolder(t);
  const [up = 0, down = 0, listen = 0, raft = 0, agentHttp = 0, bind = 0] = await freePorts(6);
  const service = createServer((socket) => socket.on("error", () => undefined)).listen(up, "127.0.0.1");
  await once(service, "listening");
  atEnd(t, () => void service.close());
  const yaml = `
clusters:
  web:
    type: tcp
    nodes: [{ addr: "127.0.0.1:${up}", weight: 5 }]
    health_checks: [{ type: tcp, every: 200ms, timeout: 30s, rise: 1 }]
    triggers:
      - { name: note, on: [state], do: [{ type: shell, cwd: "${folder}", commands: ["cat > new && mv new input.json"] }] }
    balancers:
      - { name: edge, type: haproxy, mode: file, deliver: agents, bind: "127.0.0.1:${bind}" }
  broken:
    type: tcp
    nodes: ["127.0.0.1:${down}"]
    health_checks: [{ type: tcp, every: 200ms, timeout: 30s, fall: 1 }]
coordinator: { id: c1, data_dir: data, listen: ${listen}, http: "127.0.0.1:0" }
transports: [{ type: raft, address: "127.0.0.1:${raft}" }]
agent:
  id: a1
  state_dir: agent
  http: ${agentHttp}
  proxies: { edge: { path: haproxy.cfg, reload: none, program: "true" } }
`;
  const { grpc, http, file } = await startCoordinatorProgram(t, yaml, folder, [], ["--dev"]);
  const values: Readonly<Record<string, string>> = {
    $UP: `127.0.0.1:${up}`,
    $DOWN: `127.0.0.1:${down}`,
    $SERVER: grpc,
    $DIR: folder,
  };
  const env = { DUCK_SERVER: grpc, DUCK_CONTEXTS: join(folder, "contexts.yaml") };
  const duckctl = (line: string): Promise<CliResult> => {
    const args = line.split(" ").map((word) => word.replace(/\$[A-Z]+/, (name) => values[name] ?? name));
    return runDuckctl(["--timeout", "60s", ...args], { env });
  };
  const agent = `127.0.0.1:${agentHttp}`;
  const shows = (line: string, text: string) =>
    until(async () => (await duckctl(line)).out.includes(text), `duckctl ${line} shows ${text}`);
  await shows("nodes list broken --state down -o name", "broken");
  await shows("triggers runs -o json", "succeeded");
  await shows("balancers list -o json", "converged");
  await shows("agents list -o name", "a1");
  await until(() => existsSync(join(folder, "input.json")), "the trigger has run");
  await until(async () => {
    const response = await fetch(`http://${agent}/v1/clusters/web/nodes`).catch(() => null);
    return (await response?.text())?.includes(`:${up}`) === true;
  }, "the agent lists the healthy node");
  return { folder, file, http, agent, duckctl };
}

async function httpEntries({ http, agent }: System): Promise<Entries> {
  const entries: string[] = [];
  for (const path of ["/", "/livez", "/readyz", "/readyz?verbose", "/metrics"]) {
    const response = await fetch(`http://${http}${path}`);
    await response.arrayBuffer();
    entries.push(`GET ${path} ${response.status}`);
  }
  for (const path of ["/v1/clusters", "/v1/clusters/web/nodes?in=rotation", "/v1/clusters/unknown/nodes"]) {
    const response = await fetch(`http://${agent}${path}`);
    entries.push(...valueEntries(`agent: GET ${path} ${response.status} `, await response.json()));
  }
  const document = await fetch(`http://${http}/api/v1/openapi.json`);
  return [...entries.map((entry) => entry.trim()), ...openApiEntries((await document.json()) as OpenApi)];
}

async function daemonEntries({ file }: System): Promise<Entries> {
  const status = async (name: string): Promise<unknown> => {
    const args = [join(ROOT, "bin", `${name}.js`), "status", "--json", "-c", file];
    // The exit code reports health, which is poor here on purpose. The output is empty if the daemon responds too late.
    const output = await until(async () => {
      const { stdout } = await promisify(execFile)(process.execPath, args).catch(
        (failure: { stdout: string }) => failure,
      );
      return stdout !== "" && stdout;
    }, `${name} status prints JSON`);
    return JSON.parse(output);
  };
  const [agent, coordinator] = await Promise.all([status("duck-agent"), status("duck-coordinator")]);
  return [
    ...valueEntries("duck-agent status: $", agent),
    ...topLevelEntries("duck-coordinator status: $", coordinator),
  ];
}

async function duckctlEntries({ duckctl }: System): Promise<Entries> {
  const entries: string[] = [];
  let id = "";
  for (const call of DUCKCTL_CALLS) {
    const [line, depth] = typeof call === "string" ? [call, "top"] : call;
    const { code, out } = await duckctl(`${line.replace("$ID", id)} -o json`);
    entries.push(`${line}: exits with ${code}`);
    if (!/^[[{]/.test(out)) continue;
    const json = JSON.parse(out) as { readonly id?: string };
    id = json.id ?? id;
    entries.push(...(depth === "all" ? valueEntries : topLevelEntries)(`${line}: $`, json));
  }
  return entries;
}
