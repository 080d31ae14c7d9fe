/** A real etcd cluster for tests and benchmarks, called through the same gRPC library as our Raft members. */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import type { TestAuthority } from "./certificates.js";
import { DATA_PARENT } from "./data-parent.js";
import { freePorts } from "./free-port.js";
import { needProgram } from "./needs.js";
import type { Network } from "./netns.js";
import { RawClient } from "./raft-kv.js";

const PUT = "/etcdserverpb.KV/Put";
const STATUS = "/etcdserverpb.Maintenance/Status";

export type EtcdOptions = {
  /** Default: 3. */
  readonly size?: number;
  /** Default: 100, as in etcd. */
  readonly heartbeatMs?: number;
  /** Default: 1000, as in etcd. */
  readonly electionMs?: number;
  readonly parent?: string;
  /** A network with one host per member, named `e0`, `e1` and so on. Default: loopback. */
  readonly network?: Pick<Network, "addressOf" | "on">;
  /** Makes the first member also listen on `secureEndpoint`, with mTLS for certificates from this CA. */
  readonly authority?: TestAuthority;
  /** More command-line flags for every member. */
  readonly flags?: readonly string[];
};

class EtcdMember {
  readonly name: string;
  readonly client: RawClient;
  /** The host:port for clients. */
  readonly endpoint: string;
  readonly #args: readonly string[];
  #child: ChildProcess | null = null;
  #exited: Promise<unknown> = Promise.resolve();

  constructor(name: string, endpoint: string, args: readonly string[]) {
    this.name = name;
    this.endpoint = endpoint;
    this.client = new RawClient(this.endpoint);
    this.#args = args;
  }

  /** Null while the member is stopped. */
  get pid(): number | null {
    return this.#child?.pid ?? null;
  }

  get isRunning(): boolean {
    return this.#child !== null;
  }

  /** @param flags Override those that the member was created with. */
  start(flags: readonly string[] = []): void {
    const [command = "", ...args] = this.#args;
    const child = spawn(command, [...args, ...flags], {
      stdio: "ignore",
      env: { ...process.env, ETCD_UNSUPPORTED_ARCH: process.arch },
    });
    this.#child = child;
    this.#exited = once(child, "exit").then(() => (this.#child = null));
  }

  signal(name: "SIGKILL" | "SIGTERM" | "SIGSTOP" | "SIGCONT"): void {
    this.#child?.kill(name);
  }

  async kill(name: "SIGKILL" | "SIGTERM" = "SIGKILL"): Promise<void> {
    this.signal(name);
    await this.#exited;
  }

  put(key: string, value: string, timeoutMs?: number): Promise<Buffer> {
    const request = Buffer.concat([field(1, Buffer.from(key)), field(2, Buffer.from(value))]);
    return this.client.call(PUT, request, timeoutMs);
  }

  async isLeader(): Promise<boolean> {
    try {
      const { leader, self } = readStatus(await this.client.call(STATUS, Buffer.alloc(0), 500));
      return leader !== "" && leader === self;
    } catch {
      return false;
    }
  }
}

export class EtcdTier {
  readonly members: readonly EtcdMember[];
  /** The first member's TLS endpoint. Empty without the `authority` option. */
  readonly secureEndpoint: string;
  readonly #directory: string;

  private constructor(directory: string, members: readonly EtcdMember[], secureEndpoint: string) {
    this.#directory = directory;
    this.members = members;
    this.secureEndpoint = secureEndpoint;
  }

  get endpoints(): readonly string[] {
    return this.members.map(({ endpoint }) => endpoint);
  }

  /** The first member's data directory. */
  get dataDirectory(): string {
    return join(this.#directory, "e0");
  }

  static async start(options: EtcdOptions = {}): Promise<EtcdTier> {
    needProgram("etcd");
    const { size = 3, heartbeatMs = 100, electionMs = 1_000 } = options;
    const directory = await mkdtemp(join(options.parent ?? DATA_PARENT, "duck-etcd-"));
    const ports = await freePorts(2 * size);
    const hostPort = (at: number, port = 0): string =>
      `${options.network?.addressOf(`e${at}`) ?? "127.0.0.1"}:${port}`;
    const peerUrl = (at: number): string => `http://${hostPort(at, ports[at * 2])}`;
    const clientUrl = (at: number): string => `http://${hostPort(at, ports[at * 2 + 1])}`;
    const names = Array.from({ length: size }, (_, at) => `e${at}`);
    const cluster = names.map((name, at) => `${name}=${peerUrl(at)}`).join(",");
    const [securePort = 0] = await freePorts(1);
    const { authority } = options;
    const files = authority?.issue(["IP:127.0.0.1"]);
    const tlsFlags =
      authority === undefined || files === undefined
        ? []
        : [
            ...["--cert-file", files.certFile, "--key-file", files.keyFile],
            ...["--trusted-ca-file", authority.caFile, "--client-cert-auth"],
          ];
    const secureEndpoint = authority === undefined ? "" : `127.0.0.1:${securePort}`;
    const listenUrls = (at: number): string =>
      at === 0 && authority !== undefined ? `${clientUrl(at)},https://${secureEndpoint}` : clientUrl(at);
    const members = names.map(
      (name, at) =>
        new EtcdMember(name, hostPort(at, ports[at * 2 + 1]), [
          ...[...(options.network?.on(name) ?? []), "etcd"],
          ...["--name", name, "--data-dir", join(directory, name), "--logger", "zap", "--log-level", "error"],
          ...["--listen-peer-urls", peerUrl(at), "--initial-advertise-peer-urls", peerUrl(at)],
          ...["--listen-client-urls", listenUrls(at), "--advertise-client-urls", clientUrl(at)],
          ...["--initial-cluster", cluster, "--initial-cluster-state", "new", "--pre-vote"],
          ...tlsFlags,
          ...(options.flags ?? []),
          ...["--heartbeat-interval", String(heartbeatMs), "--election-timeout", String(electionMs)],
        ]),
    );
    for (const member of members) member.start();
    const tier = new EtcdTier(directory, members, secureEndpoint);
    await tier.leader();
    return tier;
  }

  /** Enables authentication, with `root` as the only user. */
  async askForPassword(password: string): Promise<void> {
    const call = async (method: string, ...texts: readonly string[]): Promise<void> => {
      const request = Buffer.concat(texts.map((text, at) => field(at + 1, Buffer.from(text))));
      await this.members[0]?.client.call(`/etcdserverpb.Auth/${method}`, request);
    };
    await call("UserAdd", "root", password);
    await call("UserGrantRole", "root", "root");
    await call("AuthEnable");
  }

  /** Raises or clears the NOSPACE alarm, which etcd raises when it exceeds its storage quota. */
  async setFull(isFull: boolean): Promise<void> {
    // AlarmRequest: action (1) is ACTIVATE or DEACTIVATE, for any member (2), and the alarm (3) is NOSPACE.
    const request = Buffer.from([1 << 3, isFull ? 1 : 2, 2 << 3, 1, 3 << 3, 1]);
    await this.members[0]?.client.call("/etcdserverpb.Maintenance/Alarm", request);
  }

  async leader(limitMs = 30_000): Promise<EtcdMember> {
    const deadlineMs = performance.now() + limitMs;
    for (;;) {
      for (const member of this.members) if (member.isRunning && (await member.isLeader())) return member;
      if (performance.now() > deadlineMs) throw new Error("No etcd member leads");
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }

  async close(): Promise<void> {
    for (const member of this.members) {
      await member.kill();
      member.client.close();
    }
    await rm(this.#directory, { recursive: true, force: true, maxRetries: 20 });
  }
}

/** A length-delimited field of a protobuf message. */
function field(number: number, content: Buffer): Buffer {
  return Buffer.concat([varint((number << 3) | 2), varint(content.length), content]);
}

function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  while (rest >= 0x80) {
    bytes.push((rest & 0x7f) | 0x80);
    rest = Math.floor(rest / 128);
  }
  return Buffer.from([...bytes, rest]);
}

/** Decodes a StatusResponse: header (1) with member_id (2), and leader (4). The 64-bit IDs become strings. */
function readStatus(bytes: Buffer): { readonly leader: string; readonly self: string } {
  const top = readFields(bytes);
  const header = readFields(top.get(1)?.content ?? Buffer.alloc(0));
  return { leader: top.get(4)?.value.toString() ?? "", self: header.get(2)?.value.toString() ?? "" };
}

type Field = { readonly value: bigint; readonly content: Buffer };

function readFields(bytes: Buffer): ReadonlyMap<number, Field> {
  const fields = new Map<number, Field>();
  let at = 0;
  const next = (): bigint => {
    let value = 0n;
    for (let shift = 0n; ; shift += 7n) {
      const byte = bytes[at++] ?? 0;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
  };
  while (at < bytes.length) {
    const tag = Number(next());
    const value = next();
    if ((tag & 7) === 2) {
      fields.set(tag >> 3, { value, content: bytes.subarray(at, at + Number(value)) });
      at += Number(value);
    } else {
      fields.set(tag >> 3, { value, content: Buffer.alloc(0) });
    }
  }
  return fields;
}
