import { readFile } from "node:fs/promises";
import { isIP } from "node:net";
import type { ConnectionOptions, PeerCertificate } from "node:tls";
import type { TlsOption } from "../config/checks/common-options.js";
import { ClusterduckError, messageOf } from "../errors.js";
import { publicHost } from "../model/address.js";
import type { Address } from "../model/address.js";

/** The part of Node's TLS options that a check sets; undici's `tls` takes the same. */
export type TlsMaterial = Pick<
  ConnectionOptions,
  "ca" | "cert" | "key" | "servername" | "rejectUnauthorized"
>;

/**
 * TLS options for one connection; undefined when the check uses no TLS. Files are read at every call,
 * so that renewed ones count from the next connection on.
 * @throws ClusterduckError CONFIG_UNREADABLE that names the file.
 */
export async function loadTls(
  option: TlsOption | undefined,
  address: Address,
): Promise<TlsMaterial | undefined> {
  if (option === undefined || option === false) return undefined;
  const settings = option === true ? {} : option;
  const [ca, cert, key] = await Promise.all([
    readSecret(settings.ca_file, "tls.ca_file"),
    readSecret(settings.cert_file, "tls.cert_file"),
    readSecret(settings.key_file, "tls.key_file"),
  ]);
  const servername = settings.server_name ?? nameOf(address);
  return {
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
    ...(servername === undefined ? {} : { servername }),
    rejectUnauthorized: settings.skip_verify !== true,
  };
}

/**
 * A file of the host that an option names, as text.
 * @throws ClusterduckError CONFIG_UNREADABLE that names option and file.
 */
export async function readSecret(path: string, option: string): Promise<string>;
export async function readSecret(path: string | undefined, option: string): Promise<string | undefined>;
export async function readSecret(path: string | undefined, option: string): Promise<string | undefined> {
  if (path === undefined) return undefined;
  try {
    return await readFile(path, "utf8");
  } catch (cause) {
    throw new ClusterduckError("CONFIG_UNREADABLE", `Cannot read ${option} "${path}": ${messageOf(cause)}`, {
      cause,
    });
  }
}

/** When a peer's certificate expires, in Unix milliseconds. Null: the peer has shown none. */
export function certificateEnd(certificate: Partial<PeerCertificate> | undefined): number | null {
  const endMs = Date.parse(certificate?.valid_to ?? "");
  return Number.isNaN(endMs) ? null : endMs;
}

/** SNI must not be an IP address (RFC 6066); Node then verifies the address against the certificate itself. */
function nameOf(address: Address): string | undefined {
  return address.kind === "tcp" && isIP(address.host) === 0 ? publicHost(address.host) : undefined;
}
