/** Certificates as Helm and cert-manager create them, in a directory that changes like a mounted Secret. */
import { execFileSync } from "node:child_process";
import { createPrivateKey, generateKeyPairSync } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { publicPem } from "../../common/tls/certificate.js";
import type { KeyPair } from "../../common/tls/issue.js";
import { needProgram } from "./needs.js";
import { projectVolume } from "./projected-volume.js";

/** Replaces all files with one rename of the `..data` link, as the kubelet does. */
export function mountSecret(dir: string, files: Readonly<Record<string, string>>): void {
  projectVolume(dir, files, 0o440);
}

export const EC_KEY = "ec -pkeyopt ec_paramgen_curve:P-256";

/** A CA from another tool, with its key in PKCS #1 or SEC 1 if possible. `options` follow OpenSSL's `-newkey`. */
export function foreignCa(options = EC_KEY, parent?: KeyPair): KeyPair {
  const pem = request(
    `-subj /O=ours/CN=${parent ? "sub" : "ca"} -days 3650 -keyout - -newkey ${options}`,
    parent,
  );
  const key = createPrivateKey(pem);
  const type = key.asymmetricKeyType === "rsa" ? "pkcs1" : key.asymmetricKeyType === "ec" ? "sec1" : "pkcs8";
  return { cert: publicPem(pem), key: key.export({ type, format: "pem" }).toString() };
}

let rsaKey: string | undefined;

/**
 * Mounts a Secret in cert-manager's form: an RSA key in PKCS #1, an empty subject and no extended key usage.
 * @param holders Such as `prod/member/c1`.
 */
export function mountCertificate(dir: string, ca: KeyPair, holders: readonly string[]) {
  rsaKey ??= generateKeyPairSync("rsa", { modulusLength: 2048 })
    .privateKey.export({ type: "pkcs1", format: "pem" })
    .toString();
  const names = ["DNS:*.duck.test", "IP:127.0.0.1", ...holders.map((each) => `URI:clusterduck://${each}`)];
  const extensions = [
    "basicConstraints=critical,CA:FALSE",
    "keyUsage=critical,digitalSignature,keyEncipherment",
    `subjectAltName=critical,${names.join()}`,
  ];
  const cert = request(`-subj / -days 90 -key key -addext ${extensions.join(" -addext ")}`, ca, rsaKey);
  mountSecret(dir, { "ca.crt": ca.cert, "tls.crt": cert, "tls.key": rsaKey });
  return { ca: join(dir, "ca.crt"), cert: join(dir, "tls.crt"), key: join(dir, "tls.key") };
}

function request(options: string, ca: KeyPair | undefined, key = ""): string {
  needProgram("openssl");
  const cwd = mkdtempSync(join(tmpdir(), "duck-openssl-"));
  try {
    writeFileSync(join(cwd, "key"), key);
    if (ca !== undefined) writeFileSync(join(cwd, "ca"), `${ca.cert}${ca.key}`);
    const args = `req -x509 -noenc ${options}${ca === undefined ? "" : " -CA ca -CAkey ca"}`;
    return execFileSync("openssl", args.split(" "), { cwd, stdio: "pipe", encoding: "utf8" });
  } finally {
    rmSync(cwd, { recursive: true });
  }
}
