/** Finds the CA that signs. During a CA replacement, the CA file has several certificates, in any order. */
import { createPrivateKey } from "node:crypto";
import { ClusterduckError, tryOr } from "../errors.js";
import { parseCertificates } from "./certificate.js";
import type { Certificate } from "./certificate.js";

/** The default name of an installation, and its name if the CA comes from another tool. */
export const DEFAULT_INSTALLATION = "clusterduck";

/** The installation's name in the name of a CA. Null if clusterduck did not create that CA. */
export function installationOfCa(name: string): string | null {
  return /^clusterduck CA (\S+) [0-9a-f]{6}$/.exec(name)?.[1] ?? null;
}

export function isKeyOf({ x509 }: Certificate, key: string): boolean {
  return tryOr(() => x509.checkPrivateKey(createPrivateKey(key)), false);
}

/**
 * The certificate in `cert` that belongs to `key`. Of an extended CA's certificates, the one that expires last.
 * @throws ClusterduckError CONFIG_INVALID if there is none.
 */
export function signingAuthority(
  { cert, key }: { readonly cert: string; readonly key: string },
  labels = { cert: "ca.crt", key: "ca.key" },
): Certificate {
  const [found] = parseCertificates(cert, labels.cert)
    .filter((each) => isKeyOf(each, key))
    .sort((left, right) => right.notAfterMs - left.notAfterMs);
  if (found !== undefined) return found;
  throw new ClusterduckError(
    "CONFIG_INVALID",
    `Cannot issue a certificate: ${labels.key} is corrupt, or is not the key of a CA in ${labels.cert}`,
    "Restore both files from your backup. To replace the CA, first append the new CA certificate on every host",
  );
}
