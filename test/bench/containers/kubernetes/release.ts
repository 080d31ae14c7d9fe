/** An installed chart, as its clients and operators see it. */
import assert from "node:assert/strict";

import { callOnce } from "../plain-client.js";
import type { RedisTarget } from "../plain-client.js";
import { clusterIpOf, getJson, helm, kubectl, listPods, readSecret } from "./api.js";
import type { Pod } from "./api.js";

export const CHART = "deploy/helm/clusterduck";

export type Component = "redis" | "coordinator";

export type Status = {
  readonly leaderId: string;
  readonly configRevision: number;
  readonly problems: readonly { readonly subject: string; readonly message: string }[];
  readonly coordinators: readonly { readonly id: string; readonly address: string }[];
  readonly agents: readonly { readonly id: string }[];
};

type Access = {
  readonly secrets: Readonly<Record<string, string>>;
  readonly tls: RedisTarget["tls"];
  readonly primaryIp: string;
  readonly uiIp: string;
};

export class Release {
  readonly name: string;
  readonly #access: Access;

  /** Reads the addresses and Secrets once, so that clients work without the API server. */
  static async open(
    name: string,
    secretNames = [`${name}-auth`, `${name}-trust`],
    tls?: RedisTarget["tls"],
  ): Promise<Release> {
    const secrets = await Promise.all(secretNames.map(readSecret));
    return new Release(name, {
      secrets: Object.fromEntries(secrets.flatMap((secret) => Object.entries(secret))),
      tls,
      primaryIp: await clusterIpOf(`${name}-primary`),
      uiIp: await clusterIpOf(`${name}-ui`),
    });
  }

  private constructor(name: string, access: Access) {
    this.name = name;
    this.#access = access;
  }

  /** By default, the primary Service. */
  target(host = this.#access.primaryIp, port = 6379): RedisTarget {
    const { secrets, tls } = this.#access;
    return { host, port, password: secrets["password"] ?? "", ...(tls && { tls }) };
  }

  pods(component?: Component): Promise<readonly Pod[]> {
    const components = component ?? "redis,coordinator";
    return listPods(`app.kubernetes.io/instance=${this.name},app.kubernetes.io/component in (${components})`);
  }

  /** One field of a server's INFO. */
  async info(host: string, field: string): Promise<string | undefined> {
    const text = String(await callOnce(this.target(host), "INFO"));
    return new RegExp(`^${field}:(.*)`, "m").exec(text)?.[1];
  }

  /** Queries the servers themselves. @throws unless exactly one is a primary. */
  async primary(among?: readonly Pod[]): Promise<Pod> {
    const pods = among ?? (await this.pods("redis"));
    const roles = await Promise.all(pods.map(({ ip }) => this.info(ip, "role")));
    const [primary, ...others] = pods.filter((_, at) => roles[at] === "master");
    assert.ok(
      primary !== undefined && others.length === 0,
      `Expected one primary, and the roles are ${roles.join(", ")}`,
    );
    return primary;
  }

  async leader(): Promise<Pod> {
    const { leaderId, coordinators } = await this.status();
    const address = coordinators.find(({ id }) => id === leaderId)?.address;
    const leader = (await this.pods("coordinator")).find(({ name }) => address?.startsWith(`${name}.`));
    assert.ok(leader, "The coordinators have no leader");
    return leader;
  }

  /** Through the web UI's Service, with the admin token and a verified certificate. */
  status(): Promise<Status> {
    const { uiIp, secrets } = this.#access;
    const tls = { ca: secrets["ca.crt"], servername: `${this.name}-ui.default.svc`, agent: false };
    return getJson(`https://${uiIp}:8484/api/v1/status`, secrets["admin-token"] ?? "", tls);
  }

  async problems(): Promise<string> {
    return (await this.status()).problems.map(({ subject, message }) => `${subject}: ${message}`).join("\n");
  }

  duckctl(...args: string[]): Promise<string> {
    return kubectl("exec", `${this.name}-coordinator-0`, "--", "duckctl", ...args);
  }

  async upgrade(...values: string[]): Promise<void> {
    await helm("upgrade", this.name, CHART, "--reuse-values", ...values.flatMap((value) => ["--set", value]));
  }

  /** The number of the newest Helm revision. */
  async revision(): Promise<string> {
    const metadata = await helm("get", "metadata", this.name, "-o", "json");
    return String((JSON.parse(metadata) as { revision: number }).revision);
  }

  hostOf(redis: Pod): string {
    return `${redis.name}.${this.name}-redis.default.svc.cluster.local`;
  }
}
