import { authorityFiles, withLoopback } from "../../common/tls/files.js";
import { issueCertificate } from "../../common/tls/issue.js";
import type { KeyPair } from "../../common/tls/issue.js";
import type { HostChanges } from "./host-changes.js";
import { tlsFiles } from "./host-plan.js";
import type { HostPlan } from "./host-plan.js";

/** What is needed to issue certificates: the CA's certificate and key, and the current time. */
export type Issuer = {
  /** The name of the coordinator tier in certificates. */
  readonly tier: string;
  readonly ca: KeyPair;
  readonly wallMs: number;
};

/** Writes the CA and the coordinator and admin certificates, in the layout that `duckctl tls` uses. */
export async function writeCertificates(plan: HostPlan, issuer: Issuer, changes: HostChanges): Promise<void> {
  const { tier: cluster, ca, wallMs } = issuer;
  const member = await issueCertificate(ca, {
    identity: { role: "member", name: plan.id, cluster },
    hosts: withLoopback("member", [plan.host]),
    wallMs,
  });
  const admin = await issueCertificate(ca, {
    identity: { role: "client", name: "admin", cluster },
    hosts: [],
    wallMs,
  });
  await changes.ensureDirectory(plan.tlsDir, { mode: 0o755 });
  for (const [files, pair, isForService] of [
    [authorityFiles(plan.tlsDir), ca, true],
    [tlsFiles(plan, "member"), member, true],
    [tlsFiles(plan, "client"), admin, false],
  ] as const) {
    await changes.create(files.key, pair.key, { mode: 0o600, service: isForService ? "owns" : undefined });
    await changes.create(files.cert, pair.cert, { mode: 0o644 });
  }
}
