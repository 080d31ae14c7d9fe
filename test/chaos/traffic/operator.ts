/**
 * Makes the schedule's configuration changes and restores, and repeats a command until it succeeds. The plain proxies get
 * each configuration when clusterduck has it. Only the correction of a wrong check reaches them earlier, so that they
 * never suffer because clusterduck refuses a change.
 */
import { isDeepStrictEqual } from "node:util";

import { POLICY, managedConfig, plainHaproxyConfig, plainNginxConfig } from "./configs.js";
import type { ServiceConfig } from "./configs.js";
import type { TrafficHosts } from "./hosts.js";
import type { TrafficInstallation } from "./installation.js";
import { CONTROL_HOSTS, PROXY_HOST, SERVER_PORTS } from "./schedule.js";
import type { Span, TrafficSetup } from "./schedule.js";

const RETRY_MS = 1_000;
const STOPPED = { kind: "crash", program: "coordinator", number: 0, fromMs: 0, untilMs: Infinity } as const;
const ALL_STOPPED: Span = { ...STOPPED, hosts: CONTROL_HOSTS };
const OTHERS_STOPPED: Span = { ...STOPPED, hosts: CONTROL_HOSTS.filter((host) => host !== PROXY_HOST) };

export class Operator {
  /** The coordinators that a restore keeps down. */
  stopped: Span | null = null;
  wanted: ServiceConfig;
  readonly #hosts: TrafficHosts;
  readonly #installation: TrafficInstallation;
  readonly #setup: TrafficSetup;
  readonly #plainTexts = new Map<string, string>();
  #accepted: ServiceConfig;
  /** A command that failed may still have taken effect. */
  #isUncertain = false;
  #policy: object = POLICY;
  #restores = 0;
  #busyUntilMs = 0;

  constructor(hosts: TrafficHosts, installation: TrafficInstallation, setup: TrafficSetup) {
    this.#hosts = hosts;
    this.#installation = installation;
    this.#setup = setup;
    this.wanted = this.#accepted = this.#configOf([]);
  }

  /** @param mayBeOlder The programs may not know the production page's policy. */
  async configure(mayBeOlder: boolean): Promise<void> {
    this.#configurePlain();
    await this.#apply().catch((thrown: Error) => {
      if (!mayBeOlder || !Object.keys(POLICY).some((key) => thrown.message.includes(key))) throw thrown;
      this.#policy = {};
      return this.#apply();
    });
  }

  /** Starts the next command, if one is due. @param active The faults in effect, including `stopped`. */
  step(active: readonly Span[]): void {
    this.wanted = this.#configOf(active);
    this.#configurePlain();
    if (performance.now() < this.#busyUntilMs) return;
    const isHostUsable = !active.some(
      ({ kind, hosts }) => (kind === "powerLoss" || kind === "fullDisk") && hosts.includes(PROXY_HOST),
    );
    if (isHostUsable && active.filter(({ kind }) => kind === "restore").length > this.#restores) {
      this.stopped = ALL_STOPPED;
      if (active.includes(ALL_STOPPED)) void this.#follow("snapshot restore", this.#restore());
    } else if (this.#isUncertain || !isDeepStrictEqual(this.wanted, this.#accepted))
      void this.#follow("config apply", this.#apply());
  }

  async #follow(name: string, command: Promise<void>): Promise<void> {
    this.#busyUntilMs = Infinity;
    const failure = await command.then(
      () => null,
      ({ message }: Error) => message,
    );
    this.#hosts.note(`OPERATOR ${name}: ${failure ?? "done"}`);
    this.#busyUntilMs = performance.now() + RETRY_MS;
  }

  async #apply(): Promise<void> {
    const { wanted } = this;
    const text = managedConfig(wanted, {
      folder: this.#hosts.folder,
      triggerMs: this.#setup.triggerMs,
      policy: this.#policy,
    });
    this.#isUncertain = true;
    await this.#installation.duckctl("config", "apply", "--yes", this.#hosts.write("shop.yaml", text));
    this.#isUncertain = false;
    this.#accepted = wanted;
  }

  async #restore(): Promise<void> {
    await this.#installation.restoreSnapshot();
    this.#restores++;
    this.#accepted = this.#configOf([]);
    this.stopped = OTHERS_STOPPED;
  }

  #configurePlain(): void {
    const config: ServiceConfig =
      this.wanted.checkRoute === "health" ? { ...this.#accepted, checkRoute: "health" } : this.#accepted;
    for (const [proxy, signal, text] of [
      ["plain-haproxy", "SIGUSR2", plainHaproxyConfig(config)],
      ["plain-nginx", "SIGHUP", plainNginxConfig(config, this.#hosts.folder)],
    ] as const) {
      // The signal would kill a proxy that has not yet set up its handlers.
      if (this.#plainTexts.get(proxy) === text || this.#hosts.isStarting(PROXY_HOST, proxy)) continue;
      this.#plainTexts.set(proxy, text);
      this.#hosts.write(`${proxy}.cfg`, text);
      this.#hosts.at(PROXY_HOST).signal(signal, proxy);
    }
  }

  #configOf(active: readonly Span[]): ServiceConfig {
    const { hosts, port } = active.findLast((span) => span.kind === "nodes") ?? {
      hosts: this.#setup.servers,
      port: SERVER_PORTS[0],
    };
    return {
      nodes: hosts.map((host) => `${this.#hosts.at(host).ip}:${port}`),
      checkRoute: active.some(({ kind }) => kind === "wrongCheck") ? "typo" : "health",
      revision: active.filter(({ kind }) => kind === "settings").length,
    };
  }
}
