/** Opens the fixtures that `npm run fixture` recorded. */
import "reflect-metadata";
import { execFile } from "node:child_process";
import { createPrivateKey, webcrypto } from "node:crypto";
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { X509Certificate, X509CertificateGenerator } from "@peculiar/x509";
import { temporaryFolder } from "../at-end.js";
import type { Shown } from "./scenario.js";

const FIXTURES = fileURLToPath(new URL("../../fixtures", import.meta.url));

export const FIXTURE_LEVELS: readonly number[] = readdirSync(FIXTURES)
  .flatMap((name) => /^level-(\d+)$/.exec(name)?.[1] ?? [])
  .map(Number)
  .sort((left, right) => left - right);

export function shownAt(level: number): { readonly raft: Shown; readonly etcd?: Shown } {
  return JSON.parse(readFileSync(join(FIXTURES, `level-${level}`, "shown.json"), "utf8")) as { raft: Shown };
}

/** @returns A temporary folder with the files of one scenario. */
export async function unpack(
  t: TestContext,
  level: number,
  scenario: "raft" | "etcd" | "redis",
): Promise<string> {
  const folder = await temporaryFolder(t);
  const archive = join(FIXTURES, `level-${level}`, "files.tar.gz");
  await promisify(execFile)("tar", ["--no-same-owner", "-xzf", archive, "-C", folder, `./${scenario}`]);
  return join(folder, scenario);
}

/**
 * Re-signs each certificate with dates that are valid on any machine's clock, because `duckctl tls init` issues them
 * for at most ten years. Keys, names, serial numbers and extensions stay as recorded.
 */
export async function extendCertificates(folder: string): Promise<void> {
  const key = createPrivateKey(readFileSync(join(folder, "ca.key"))).export({ type: "pkcs8", format: "der" });
  const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const signingKey = await webcrypto.subtle.importKey("pkcs8", key, algorithm, false, ["sign"]);
  for (const file of readdirSync(folder).filter((name) => name.endsWith(".crt"))) {
    const recorded = new X509Certificate(readFileSync(join(folder, file), "utf8"));
    const extended = await X509CertificateGenerator.create({
      serialNumber: recorded.serialNumber,
      subject: recorded.subjectName,
      issuer: recorded.issuerName,
      publicKey: recorded.publicKey,
      extensions: recorded.extensions,
      notBefore: new Date("2000-01-01"),
      notAfter: new Date("2999-01-01"),
      signingKey,
      signingAlgorithm: algorithm,
    });
    writeFileSync(join(folder, file), extended.toString("pem"));
  }
}
