/** clusterduck and the proxies on the hosts. Only the built programs of one checkout are used, as an operator would use them. */
import { execFile } from "node:child_process";
import { copyFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import type { TestTlsTier } from "../../support/tls.js";
import { until } from "../../support/until.js";
import type { Host } from "../schedule.js";
import type { TrafficHosts } from "./hosts.js";
import { CONTROL_HOSTS, PROXY_HOST } from "./schedule.js";

export const DNS_PORT = 8600;
const GRPC_PORT = 7400;
const RAFT_PORT = 9910;
const COMMAND_MAX_MS = 30_000;

export class TrafficInstallation {
  readonly #hosts: TrafficHosts;
  readonly #authority: TestTlsTier;
  readonly #checkout: string;
  #credentials: NodeJS.ProcessEnv = {};

  constructor(hosts: TrafficHosts, authority: TestTlsTier, checkout: string) {
    this.#hosts = hosts;
    this.#authority = authority;
    this.#checkout = checkout;
  }

  async startClusterduck(leader: Host): Promise<void> {
    const [hosts, authority] = [this.#hosts, this.#authority];
    const addresses = (port: number): string[] => CONTROL_HOSTS.map((id) => `${hosts.at(id).ip}:${port}`);
    const { ca, cert, key } = await authority.issue("client", "admin");
    this.#credentials = {
      DUCK_SERVER: addresses(GRPC_PORT).join(),
      DUCK_CACERT: ca,
      DUCK_CERT: cert,
      DUCK_KEY: key,
    };
    for (const id of CONTROL_HOSTS) {
      const { ip, folder } = hosts.at(id);
      const tls = await authority.issue("member", id, { hosts: [ip] });
      this.#install(id, "coordinator", {
        coordinator: {
          id,
          data_dir: join(folder, "coordinator"),
          tls,
          listen: `${ip}:${GRPC_PORT}`,
          http: "off",
        },
        transports: [{ type: "raft", address: `${ip}:${RAFT_PORT}`, bootstrap: addresses(RAFT_PORT) }],
      });
    }
    await until(() => this.#leader() !== undefined, "the coordinators elect a leader");
    await until(async () => {
      if (this.#leader() !== leader)
        await this.duckctl("coordinators", "transfer-leader", leader).catch(() => undefined);
      return this.#leader() === leader;
    }, `${leader} is the Raft leader`);
    const proxies = {
      haproxy: {
        path: this.#onDisk("haproxy.cfg"),
        stats_socket: this.#file("stats.sock"),
        reload: { master: this.#file("master.sock") },
      },
      nginx: {
        type: "nginx",
        path: this.#onDisk("nginx.conf"),
        reload: { pid_file: this.#file("nginx.pid") },
      },
    };
    for (const id of CONTROL_HOSTS) {
      const { ip, folder } = hosts.at(id);
      const tls = await authority.issue("agent", id, { hosts: [ip] });
      const extra = id === PROXY_HOST ? { proxies, dns: `${ip}:${DNS_PORT}` } : {};
      this.#install(id, "agent", {
        agent: { id, state_dir: join(folder, "agent"), coordinators: addresses(GRPC_PORT), tls, ...extra },
      });
    }
  }

  /** Call it once the service is configured. */
  async startProxies(): Promise<void> {
    const hosts = this.#hosts;
    const { ca, cert, key } = await this.#authority.issue("balancer", "envoy");
    copyFileSync(ca, this.#file("ca.crt"));
    copyFileSync(cert, this.#file("balancer-envoy.crt"));
    copyFileSync(key, this.#file("balancer-envoy.key"));
    const bootstrap = await this.duckctl(
      "balancers",
      "bootstrap",
      "envoy",
      "--id",
      PROXY_HOST,
      "--tls",
      hosts.folder,
    );
    const envoy = [
      "envoy",
      "--concurrency",
      "1",
      "--disable-hot-restart",
      "-c",
      hosts.write("envoy.yaml", bootstrap),
    ];
    hosts.install(
      PROXY_HOST,
      "envoy",
      [...envoy, "-l", "warn", "--component-log-level", "main:info"],
      "starting main dispatch loop",
    );
    await until(
      () => ["haproxy.cfg", "nginx.conf"].every((name) => existsSync(this.#onDisk(name))),
      "the agent writes the proxies' files",
    );
    const nginx = ["nginx", "-e", "stderr", "-g", "daemon off;", "-c"];
    hosts.install(PROXY_HOST, "haproxy", [
      "haproxy",
      "-W",
      "-S",
      this.#file("master.sock"),
      "-f",
      this.#onDisk("haproxy.cfg"),
    ]);
    hosts.install(PROXY_HOST, "nginx", [...nginx, this.#onDisk("nginx.conf")]);
    hosts.install(
      PROXY_HOST,
      "plain-haproxy",
      ["haproxy", "-W", "-f", this.#file("plain-haproxy.cfg")],
      "New worker",
    );
    hosts.install(
      PROXY_HOST,
      "plain-nginx",
      [...nginx, this.#file("plain-nginx.cfg")],
      "start worker process",
    );
  }

  /** Resolves with the output. @throws Error with the command's error message. */
  duckctl(...args: readonly string[]): Promise<string> {
    return this.#run([...this.#program("duckctl"), ...args]);
  }

  async saveSnapshot(): Promise<void> {
    await this.duckctl("snapshot", "save", this.#file("snapshot"));
  }

  /** Restores the stopped coordinator on the proxies' host. */
  async restoreSnapshot(): Promise<void> {
    const args = [
      "snapshot",
      "restore",
      this.#file("snapshot"),
      "--yes",
      "-c",
      this.#file(`${PROXY_HOST}-coordinator.yaml`),
    ];
    await this.#run([...this.#hosts.at(PROXY_HOST).prefix, ...this.#program("duck-coordinator"), ...args]);
  }

  #run([program = "", ...args]: readonly string[]): Promise<string> {
    const env = { ...this.#hosts.env, ...this.#credentials };
    return promisify(execFile)(program, args, { env, timeout: COMMAND_MAX_MS }).then(
      ({ stdout }) => stdout,
      (cause: Error & { readonly stderr?: string }) => {
        throw new Error((cause.stderr || cause.message).trim().replaceAll(/\s+/g, " "), { cause });
      },
    );
  }

  #install(host: Host, service: "agent" | "coordinator", config: object): void {
    const file = this.#hosts.write(`${host}-${service}.yaml`, JSON.stringify(config));
    this.#hosts.install(
      host,
      service,
      [...this.#program(`duck-${service}`), "-c", file],
      `"${service}.started"`,
    );
  }

  #leader(): string | undefined {
    return this.#hosts.log
      .findLast(({ text }) => text.includes('"raft.leadership"') && text.includes('"role":"leader"'))
      ?.text.split(" ")[0];
  }

  #program(name: string): readonly string[] {
    return [process.execPath, join(this.#checkout, "bin", `${name}.js`)];
  }

  #file(name: string): string {
    return join(this.#hosts.folder, name);
  }

  #onDisk(name: string): string {
    return join(this.#hosts.at(PROXY_HOST).folder, name);
  }
}
