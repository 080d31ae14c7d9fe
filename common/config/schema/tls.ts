import * as z from "zod";
import { isHostName } from "../../net/host-name.js";
import { resolvedPath } from "./codec.js";
import { refuseKey, refuseValue } from "./issues.js";
import { key, section } from "./keys.js";
import type { Place } from "./place.js";
import { path } from "./values.js";

/* Certificate settings of the daemons. The `_file` aliases match the key names that health checks use. */

/** mTLS files as absolute paths. `ca` and `cert` may also be inline PEM text. */
export type TlsConfig = { readonly ca: string; readonly cert: string; readonly key: string };

/**
 * `isAutomatic`: only `ca` is configured. An agent's `cert` and `key` are then a file in its state directory. A
 * coordinator's are empty, because it keeps its certificate in memory.
 */
export type DaemonTlsConfig = TlsConfig & { readonly isAutomatic?: true };

function isPem(value: string): boolean {
  return value.includes("-----BEGIN ");
}

/** Returns inline PEM text unchanged, or else the file's absolute path. */
export function resolvePem(value: string, place: Place): string {
  return isPem(value) ? value : place.resolve(value);
}

const file = path.refine((text) => !isPem(text));

/** Certificates are not secret, so they may be inline PEM text. */
export const certificate = z
  .string()
  .max(1024 * 1024)
  .refine((text) => isPem(text) || file.safeParse(text).success, "must be a path or a PEM certificate");

/** A key must be a path, because the configuration text is replicated and shown by `duckctl config show`. */
export const privateKeyPath = z
  .string()
  .refine((text) => !isPem(text), {
    message:
      "must be a path, not the private key itself: put the key in a file that only clusterduck can read",
  })
  .pipe(path);

/** `%s` is replaced by `key`, `crt` and `ca`, as in the original clusterduck. */
export const tlsPattern = path.refine((text) => text.includes("%s"), {
  message: 'must contain %s, as in clusterduck.%s, or be a mapping with "ca", "cert" and "key"',
});

export function filesOfPattern(pattern: string): TlsConfig {
  const expand = (suffix: string): string => pattern.replaceAll("%s", suffix);
  return { ca: expand("ca"), cert: expand("crt"), key: expand("key") };
}

/** A server certificate. There is no `ca`, because the clients decide which CAs they trust. */
export const httpTls = section({
  cert: key("cert", resolvedPath).describe("Certificate, followed by its chain"),
  key: key("key", resolvedPath).describe("Its private key"),
});

/** With `ca` alone, the program obtains its own certificate. */
export type TlsEntry = TlsConfig | Pick<TlsConfig, "ca">;

/** A host name, with or without a leading `*.`, or an IP address. */
export const certifiedHost = z.string().refine(isHostName, {
  message: "must be a host name or an IP address, without a port",
});

/** Produces `ca`, `cert` and `key` from a pattern or from a mapping with either spelling. */
export const tls = z.union([
  tlsPattern.transform(filesOfPattern),
  z
    .strictObject({
      ca: certificate.optional().describe("Trusted CAs, as a path or PEM text. Always required"),
      cert: certificate
        .optional()
        .describe("The `member` or `agent` certificate that lists this `id`, as a path or PEM text"),
      key: privateKeyPath
        .optional()
        .describe(
          "Path of the unencrypted private key. It cannot be inline, because the configuration is replicated",
        ),
      ca_file: file.optional().describe("Alias of `ca`"),
      cert_file: file.optional().describe("Alias of `cert`"),
      key_file: file.optional().describe("Alias of `key`"),
    })
    .transform((given, context): TlsEntry => {
      const pick = (part: keyof TlsConfig): string => {
        const [value, alias] = [given[part], given[`${part}_file`]];
        if (value !== undefined && alias !== undefined)
          refuseKey(context, `${part}_file`, `is an alias of ${part}: remove one of them`);
        return (
          value ?? alias ?? refuseValue(context, `${part} is missing: ca, cert and key are all required`)
        );
      };
      if ((given.cert ?? given.cert_file ?? given.key ?? given.key_file) === undefined)
        return { ca: pick("ca") };
      return { ca: pick("ca"), cert: pick("cert"), key: pick("key") };
    }),
]);

/** @param ownPair The `cert` and `key` of a program that obtains its own certificate. */
export function resolveTls(tls: TlsEntry | null, ownPair: string, place: Place): DaemonTlsConfig | null {
  if (tls === null) return null;
  const ca = resolvePem(tls.ca, place);
  if (!("cert" in tls)) return { ca, cert: ownPair, key: ownPair, isAutomatic: true };
  return { ca, cert: resolvePem(tls.cert, place), key: resolvePem(tls.key, place) };
}
