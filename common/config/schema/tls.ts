import * as z from "zod";
import type { TlsConfig } from "../model.js";
import { path } from "./values.js";

/* Which certificates a program shows and trusts. The keys with _file are the words that checks use. */

export function isPem(value: string): boolean {
  return value.includes("-----BEGIN ");
}

const file = path.refine((text) => !isPem(text));

/** Certificates are no secret: their text may stand in the configuration itself. */
export const certificate = z
  .string()
  .max(1024 * 1024)
  .refine((text) => isPem(text) || file.safeParse(text).success, {
    message: "must be a path or a PEM certificate",
  });

/** The configuration's text is replicated and shown by `duckctl config show`: no place for a key. */
export const key = z
  .string()
  .refine((text) => !isPem(text), {
    message:
      "must be a path, not the private key itself: put the key in a file that only clusterduck can read",
  })
  .pipe(path);

/** `%s` stands for `key`, `crt` and `ca`, as the original had it. */
export const tlsPattern = path.refine((text) => text.includes("%s"), {
  message: 'must contain %s, as in clusterduck.%s, or be a mapping with "ca", "cert" and "key"',
});

export function filesOfPattern(pattern: string): TlsConfig {
  const place = (word: string): string => pattern.replaceAll("%s", word);
  return { ca: place("ca"), cert: place("crt"), key: place("key") };
}

const PARTS = ["ca", "cert", "key"] as const;

/** A public authority's certificate: whom to trust is the other side's matter. */
export const httpTls = z.strictObject({
  cert: path.describe("Path of the certificate, including intermediate certificates"),
  key: path.describe("Path of the private key"),
});

/** Produces `ca`, `cert` and `key`, whichever words were used. */
export const tls = z.union([
  tlsPattern.transform(filesOfPattern),
  z
    .strictObject({
      ca: certificate.optional().describe("Trusted CA certificates: a path, or PEM text"),
      cert: certificate.optional().describe("Certificate of this coordinator or agent: a path, or PEM text"),
      key: key.optional().describe("Path of the private key"),
      ca_file: file.optional().describe("Alias of ca"),
      cert_file: file.optional().describe("Alias of cert"),
      key_file: file.optional().describe("Alias of key"),
    })
    .transform((given, context): TlsConfig => {
      const found = PARTS.map((part) => {
        const values = [given[part], given[`${part}_file`]].filter((value) => value !== undefined);
        if (values.length !== 1) {
          context.addIssue({
            code: "custom",
            path: values.length === 0 ? [] : [`${part}_file`],
            message:
              values.length === 0
                ? `${part} is missing: ca, cert and key are all required`
                : `is an alias of ${part}: remove one of them`,
          });
        }
        return values[0] ?? "";
      });
      return { ca: found[0] ?? "", cert: found[1] ?? "", key: found[2] ?? "" };
    }),
]);
