/** How to connect to a Redis node: address, credentials and TLS. */
import { infoOptions } from "../config/checks/info.js";
import type { InfoOptions } from "../config/checks/info.js";
import type { CheckConfig } from "../config/checks/index.js";
import { parseAddress } from "../model/address.js";
import type { Address } from "../model/address.js";
import { loadClientTls, readOptionFile } from "../tls/client-options.js";
import type { RedisEndpoint } from "./resp/connection.js";
import { memoizeByObject } from "../memoize.js";

/** The connection options that the `basic` and `info` checks share. */
export type RedisOptions = Pick<
  InfoOptions,
  "username" | "password" | "password_file" | "tls" | "proxy_protocol" | "database"
>;

/** Connects to `reach`, verifies TLS against `address`. Files are read on each call, so passwords can rotate. */
export async function loadEndpoint(
  { address, reach }: { readonly address: Address; readonly reach: Address },
  options: RedisOptions,
): Promise<Omit<RedisEndpoint, "isBrief">> {
  const [secret, tls] = await Promise.all([
    readOptionFile(options.password_file, "password_file"),
    loadClientTls(options.tls, address),
  ]);
  return {
    address: reach,
    tls,
    ...(options.proxy_protocol && { proxyProtocol: options.proxy_protocol }),
    username: options.username,
    passwords: secret?.split(/\r?\n/).filter((line) => line !== "") ?? [options.password ?? []].flat(),
    database: options.database ?? 0,
  };
}

/** Connects with the credentials and TLS settings of the cluster's health checks. */
export function endpointLoader(
  checks: readonly CheckConfig[],
  addr: string,
  reach = addr,
): () => Promise<RedisEndpoint> {
  const address = parseAddress(addr);
  return async () => ({
    ...(await loadEndpoint({ address, reach: parseAddress(reach) }, connectionOptionsOf(checks))),
    isBrief: false,
  });
}

/** An agent connects to a dead server many times per second. */
const connectionOptionsOf = memoizeByObject((checks: readonly CheckConfig[]): RedisOptions => {
  const options = checks.find(({ type }) => type === "info" || type === "basic")?.options ?? {};
  const { username, password, password_file, tls, proxy_protocol, database } = options;
  const picked = { username, password, password_file, tls, proxy_protocol, database };
  return infoOptions.parse(
    Object.fromEntries(Object.entries(picked).filter(([, value]) => value !== undefined)),
  );
});

/** An empty or absent name means Redis's default user. */
export function isSameRedisUser(one: string | undefined, other: string | undefined): boolean {
  return (one || "default") === (other || "default");
}
