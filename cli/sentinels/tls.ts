/** The TLS settings with which `duckctl sentinels adopt` connects to existing Sentinels and their Redis servers. */
import { readFileSync } from "node:fs";
import { resolve } from "node:path";

import { tlsOption } from "../../common/config/checks/common-options.js";
import type { TlsOption } from "../../common/config/checks/common-options.js";
import { ClusterduckError, tryOr } from "../../common/errors.js";
import type { SentinelConf } from "./sentinel-conf.js";

export type TlsFlags = {
  readonly tls?: true;
  readonly tlsCa?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsServerName?: string;
  readonly tlsSkipVerify?: true;
};

/** In the form of a health check's `tls` option. False: no TLS. */
export type TlsPlan = { readonly toRedis: TlsOption; toSentinel(port: number): TlsOption };

const DEFAULT_PORT = 26_379;

/**
 * sentinel.conf says where TLS is used, and flags replace its certificates. With `--tls`, or with any `--tls-*` flag
 * and no TLS in sentinel.conf, every connection uses TLS. @throws ClusterduckError INVALID_ARGUMENT
 */
export function planTls(conf: SentinelConf, flags: TlsFlags): TlsPlan {
  const settings = new Map(conf.map(({ name, args: [value = ""] }) => [name, value]));
  for (const [name, value] of settings) if (value === "") settings.delete(name);
  const plainPort = Number(settings.get("port") ?? DEFAULT_PORT);
  const tlsPort = Number(settings.get("tls-port") ?? 0);
  const isOutgoingTls = settings.get("tls-replication")?.toLowerCase() === "yes";
  const isConfigured = tlsPort !== 0 || isOutgoingTls;
  const { tls, tlsCa, tlsCert, tlsKey, tlsServerName, tlsSkipVerify } = flags;
  const isForced =
    tls === true ||
    (!isConfigured && (tlsCa ?? tlsCert ?? tlsKey ?? tlsServerName ?? tlsSkipVerify) !== undefined);
  if (!isConfigured && !isForced) return { toRedis: false, toSentinel: () => false };

  const option = toTlsOption(settings, flags);
  // A port that is not in this sentinel.conf belongs to another Sentinel. With `tls-replication yes` it is a TLS port.
  const isTlsPort = (port: number): boolean =>
    tlsPort !== 0 && (port === tlsPort || (port !== plainPort && (isOutgoingTls || plainPort === 0)));
  return {
    toRedis: (isForced || isOutgoingTls) && option,
    toSentinel: (port) => (isForced || isTlsPort(port)) && option,
  };
}

function toTlsOption(settings: ReadonlyMap<string, string>, flags: TlsFlags): TlsOption {
  const pathOf = (flag: string | undefined, directive: string): string | undefined => {
    if (flag !== undefined) return resolve(flag);
    const path = settings.get(directive) ?? "";
    return path === "" ? undefined : resolve(settings.get("dir") ?? "", path);
  };
  if ((flags.tlsCert === undefined) !== (flags.tlsKey === undefined))
    throw new ClusterduckError("INVALID_ARGUMENT", "--tls-cert and --tls-key must be given together");
  if (
    pathOf(flags.tlsCa, "tls-ca-cert-file") === undefined &&
    settings.has("tls-ca-cert-dir") &&
    flags.tlsSkipVerify !== true
  )
    throw new ClusterduckError("INVALID_ARGUMENT", "tls-ca-cert-dir in sentinel.conf is not supported", {
      hint: "Pass a PEM file with the CA certificates: --tls-ca FILE",
    });
  // Sentinel presents its server certificate unless it has one for outgoing connections.
  const prefix = settings.has("tls-client-cert-file") ? "tls-client" : "tls";
  if (
    flags.tlsKey === undefined &&
    settings.has(`${prefix}-key-file-pass`) &&
    isEncrypted(pathOf(undefined, `${prefix}-key-file`))
  )
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `${prefix}-key-file-pass in sentinel.conf is not supported`,
      "Pass a certificate with an unencrypted key: --tls-cert FILE --tls-key FILE",
    );
  const entries = Object.entries({
    ca_file: pathOf(flags.tlsCa, "tls-ca-cert-file"),
    cert_file: pathOf(flags.tlsCert, `${prefix}-cert-file`),
    key_file: pathOf(flags.tlsKey, `${prefix}-key-file`),
    server_name: flags.tlsServerName,
    skip_verify: flags.tlsSkipVerify,
  }).filter(([, value]) => value !== undefined);
  const parsed = tlsOption.safeParse(entries.length === 0 ? true : Object.fromEntries(entries));
  if (parsed.success) return parsed.data;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Cannot use these TLS settings: ${JSON.stringify(Object.fromEntries(entries))}`,
    "A certificate needs its key, and --tls-server-name needs a host name",
  );
}

function isEncrypted(keyFile = ""): boolean {
  return tryOr(() => readFileSync(keyFile, "utf8").includes("ENCRYPTED"), true);
}
