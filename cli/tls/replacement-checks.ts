/** Checks that a program could still start and connect after its certificate is replaced. They run before any write. */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { ClusterduckError } from "../../common/errors.js";
import { isKeyOf } from "../../common/tls/authority.js";
import { isSelfSigned, parseCertificates } from "../../common/tls/certificate.js";
import { authorityFiles, readPem } from "../../common/tls/files.js";
import type { CertificateFile, PairFiles, SigningCa } from "../../common/tls/files.js";
import type { TlsIdentity } from "../../common/tls/identity.js";

/** The identity for the new certificate. @throws ClusterduckError INVALID_ARGUMENT if it is not this CA's to renew. */
export function requireRenewable(
  { file, certificate }: CertificateFile,
  { cluster }: SigningCa,
): TlsIdentity {
  const { identity, isAuthority } = certificate;
  if (identity === null)
    throw refusal(
      file,
      `it ${certificate.conflict ?? "contains no clusterduck identity"}`,
      isAuthority ? "duckctl tls renew --authority" : "duckctl tls issue ROLE NAME",
    );
  if (isSelfSigned(certificate))
    throw refusal(file, "it is self-signed", "An agent that joined with a token renews its own certificate");
  if (cluster !== identity.cluster)
    throw refusal(
      file,
      `it belongs to installation "${identity.cluster}", but the CA belongs to "${cluster}"`,
      `Give the directory of its CA with --dir. A replacement CA needs the same name: duckctl tls init --cluster ${identity.cluster}`,
    );
  return identity;
}

/** @throws ClusterduckError INVALID_ARGUMENT if the ca.crt next to `file` does not contain the signing CA. */
export async function assertTrustedAt(file: string, { key, certificate }: SigningCa): Promise<void> {
  const caFile = authorityFiles(dirname(file)).cert;
  const pem = await readPem(caFile);
  if (pem === null || parseCertificates(pem, `"${caFile}"`).some((each) => isKeyOf(each, key))) return;
  throw refusal(
    file,
    `"${caFile}" does not contain the CA "${certificate.commonName}"`,
    "Check --dir. To replace the CA, first append the new CA certificate to ca.crt on every host",
  );
}

/**
 * The key is in the certificate's file, or has its path with the extension `.key`. Only in the CA's directory may it
 * be missing, because it may have been moved to the host that uses it.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
export async function pairFilesOf(file: string, { role, name }: TlsIdentity): Promise<PairFiles> {
  if ((await readPem(file))?.includes("PRIVATE KEY-----") === true) return { cert: file, key: file };
  const key = `${file.replace(/\.(crt|pem|cert)$/, "")}.key`;
  const isWithCaKey = existsSync(authorityFiles(dirname(file)).key) && file.endsWith(".crt");
  if (existsSync(key) || isWithCaKey) return { cert: file, key };
  throw refusal(
    file,
    `its key is not in "${key}", and would not match the new certificate`,
    `Issue a new pair and copy both files: duckctl tls issue ${role} ${name} --out DIRECTORY`,
  );
}

function refusal(file: string, problem: string, hint: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", `Cannot renew "${file}": ${problem}`, { hint });
}
