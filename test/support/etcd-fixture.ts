/** A one-member etcd with an administrator, and clients and logs that use it. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { systemClock } from "../../common/async/clock.js";
import type { EtcdConfig } from "../../common/config/schema/store.js";
import { silentLogger } from "../../common/logging/logger.js";
import { EtcdClient } from "../../coordinator/log/etcd/client/client.js";
import { openEtcdLog } from "../../coordinator/log/etcd/open-etcd-log.js";
import type { EtcdLogOptions } from "../../coordinator/log/etcd/open-etcd-log.js";
import type { LogEntry, ReplicatedLog } from "../../coordinator/log/replicated-log.js";
import { atEnd } from "./at-end.js";
import { temporaryFolder } from "./coordinator-program.js";
import { EtcdTier } from "./etcd-tier.js";
import type { EtcdOptions } from "./etcd-tier.js";
import { until } from "./until.js";

const PREFIX_RANGE = { key: btoa("/clusterduck/"), range_end: btoa("/clusterduck0") };

export async function startEtcd(t: TestContext, options: EtcdOptions = {}) {
  const flags = ["--bcrypt-cost", "4", ...(options.flags ?? [])];
  const etcd = await EtcdTier.start({ size: 1, heartbeatMs: 10, electionMs: 100, ...options, flags });
  atEnd(t, () => etcd.close());
  const config: EtcdConfig = { endpoints: etcd.endpoints, tls: null, user: null, prefix: "/clusterduck" };
  const post = (path: string, request: object, token?: string) =>
    fetch(`http://${etcd.endpoints[0]}/v3/${path}`, {
      method: "POST",
      headers: { connection: "close", ...(token === undefined ? {} : { authorization: token }) },
      body: JSON.stringify(request),
    });
  /** Calls etcd's HTTP gateway, as root if authentication is enabled. */
  const admin = async (path: string, request: object = {}): Promise<void> => {
    const login = await post("auth/authenticate", { name: "root", password: "root" });
    const response = await post(path, request, ((await login.json()) as { token?: string }).token);
    const body = await response.text();
    if (!response.ok) throw new Error(`etcd refused ${path}: ${body}`);
  };
  const grant = (permType = "READWRITE") =>
    admin("auth/role/grant", { name: "duck", perm: { permType, ...PREFIX_RANGE } });
  return {
    etcd,
    config,
    admin,
    grant,
    revoke: () => admin("auth/role/revoke", { role: "duck", ...PREFIX_RANGE }),
    /** Adds root and a user with access to the prefix only, as in docs/how-to/high-availability.md. Authentication stays disabled. */
    addUser: async (name = "duck") => {
      await admin("auth/user/add", { name: "root", password: "root" });
      await admin("auth/user/grant", { user: "root", role: "root" });
      await admin("auth/user/add", { name, password: "first" });
      await admin("auth/role/add", { name: "duck" });
      await grant();
      await admin("auth/user/grant", { user: name, role: "duck" });
      const passwordFile = join(temporaryFolder(t), "password");
      writeFileSync(passwordFile, "first\n");
      return { ...config, user: { name, passwordFile } };
    },
    /** @param whileStopped Runs while the member is stopped. */
    restart: async (whileStopped?: () => void): Promise<void> => {
      for (const member of etcd.members) await member.kill();
      whileStopped?.();
      for (const member of etcd.members) member.start();
      await until(
        () =>
          admin("kv/range", PREFIX_RANGE).then(
            () => true,
            () => false,
          ),
        "etcd's restart",
      );
    },
  };
}

export function openClient(t: TestContext, config: EtcdConfig): EtcdClient {
  const client = new EtcdClient(config);
  atEnd(t, () => client.close());
  return client;
}

export async function openLog(
  t: TestContext,
  etcd: EtcdConfig,
  memberId: string,
  options: Partial<EtcdLogOptions> = {},
): Promise<ReplicatedLog> {
  const { log } = await openEtcdLog({
    etcd,
    memberId,
    address: `${memberId}:9910`,
    diskId: `disk-${memberId}`,
    host: "here",
    leaseTtlMs: 6_000,
    clock: systemClock,
    logger: silentLogger,
    signal: new AbortController().signal,
    onWaiting: () => undefined,
    ...options,
  });
  atEnd(t, () => log.close());
  return log;
}

/** Reads all committed entries after an index. */
export async function readEntries(log: ReplicatedLog, afterIndex: number): Promise<readonly LogEntry[]> {
  const entries: LogEntry[] = [];
  const upTo = await log.readBarrier();
  if (upTo === afterIndex) return entries;
  for await (const entry of log.entries(afterIndex, new AbortController().signal)) {
    entries.push({ ...entry, payload: Buffer.from(entry.payload) });
    if (entry.index === upTo) break;
  }
  return entries;
}
