import { readFile } from "node:fs/promises";
import { isIP } from "node:net";
import { checkServerIdentity } from "node:tls";
import type { ConnectionOptions, PeerCertificate } from "node:tls";
import type { TlsOption } from "../config/checks/common-options.js";
import { causedBy } from "../errors.js";
import { publicHost } from "../model/address.js";
import type { Address } from "../model/address.js";

/** The TLS options of a health check, for Node.js and undici. */
export type ClientTlsOptions = Pick<
  ConnectionOptions,
  "ca" | "cert" | "key" | "servername" | "checkServerIdentity" | "rejectUnauthorized"
>;

/**
 * Builds a check's TLS options; undefined without TLS. Call it per connection, so renewed certificates apply.
 * @throws ClusterduckError CONFIG_UNREADABLE
 */
export async function loadClientTls(
  option: TlsOption | undefined,
  address: Address,
): Promise<ClientTlsOptions | undefined> {
  if (option === undefined || option === false) return undefined;
  const settings = option === true ? {} : option;
  const [ca, cert, key] = await Promise.all([
    readOptionFile(settings.ca_file, "tls.ca_file"),
    readOptionFile(settings.cert_file, "tls.cert_file"),
    readOptionFile(settings.key_file, "tls.key_file"),
  ]);
  const name = settings.server_name ?? sniName(address);
  return {
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
    ...(name === undefined ? {} : nameOptions(name)),
    rejectUnauthorized: settings.skip_verify !== true,
  };
}

/** Reads the file that a configuration option names. @throws ClusterduckError CONFIG_UNREADABLE */
export async function readOptionFile(path: string, option: string): Promise<string>;
export async function readOptionFile(path: string | undefined, option: string): Promise<string | undefined>;
export async function readOptionFile(path: string | undefined, option: string): Promise<string | undefined> {
  if (path === undefined) return undefined;
  try {
    return await readFile(path, "utf8");
  } catch (cause) {
    throw causedBy(cause, "CONFIG_UNREADABLE", `Cannot read ${option} "${path}"`);
  }
}

/** When a peer's certificate expires, in Unix milliseconds. Null if the peer presented none. */
export function certificateExpiryMs(certificate: Partial<PeerCertificate> | undefined): number | null {
  const endMs = Date.parse(certificate?.valid_to ?? "");
  return Number.isNaN(endMs) ? null : endMs;
}

/** An IP address is only verified, because Node.js warns about it as SNI, or refuses it. */
function nameOptions(name: string): ClientTlsOptions {
  if (isIP(name) === 0) return { servername: name };
  return { checkServerIdentity: (_host, certificate) => checkServerIdentity(name, certificate) };
}

/** SNI must not be an IP address (RFC 6066). Without SNI, Node.js verifies the certificate against the address. */
function sniName(address: Address): string | undefined {
  return address.kind === "tcp" && isIP(address.host) === 0 ? publicHost(address.host) : undefined;
}
