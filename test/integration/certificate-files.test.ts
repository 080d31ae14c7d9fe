/** An operator changes the certificate files of a host that `duck-coordinator init` has set up. */
import assert from "node:assert/strict";
import { appendFileSync, chownSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { createGrpcClient } from "../../common/grpc/client.js";
import { authorityFiles, leafFiles, readCertificateFile } from "../../common/tls/files.js";
import { createAuthority, createSelfSigned } from "../../common/tls/issue.js";
import { replaceKeyPairFiles } from "../../common/tls/replace-pair.js";
import { AgentJoinService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { EnrollService } from "../../proto/gen/clusterduck/v1/enroll_pb.js";
import { atEnd } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { newHost } from "../support/setup-host.js";

longTest("a recreated certificate suits the coordinator's user and advertised host", async (t) => {
  const host = await newHost(t);
  await host.init("--no-start", "--host", "c1.test");
  const dir = join(host.dir, "tls");
  const member = leafFiles(dir, { role: "member", name: "c1" });
  const caKey = authorityFiles(dir).key;
  if (process.getuid?.() === 0) chownSync(caKey, 987, 987);
  const { cert, key } = member;

  for (const [lost, recreate] of [
    [[key], () => host.duckctl("tls", "renew", "--all", "--dir", dir)],
    [[key], () => host.duckctl("tls", "issue", "member", "c1", "--replace", "--dir", dir)],
    [[key, cert], () => host.duckctl("tls", "issue", "member", "c1", "--host", "c1.test", "--dir", dir)],
    [[key, cert], () => host.run("duck-coordinator", "gen-tls", "-c", host.file)],
  ] as const) {
    for (const file of lost) rmSync(file);
    await recreate();

    assert.equal(statSync(key).uid, statSync(caKey).uid);
    assert.ok((await readCertificateFile(cert)).certificate.hosts.includes("c1.test"));
  }
  assert.equal(statSync(join(dir, "client-admin.key")).uid, process.getuid?.());
});

longTest("a CA replacement ends older agent tokens, and a key in ca.crt is never sent", async (t) => {
  const host = await newHost(t);
  await host.init("--no-agent");
  const dir = join(host.dir, "tls");
  const ca = authorityFiles(dir);
  const newToken = async () => (await host.duckctl("agents", "add", "-o", "name")).trim();
  const oldToken = await newToken();
  const wallMs = Date.now();
  const next = await createAuthority({ cluster: "clusterduck", wallMs });
  await replaceKeyPairFiles(ca, next);
  appendFileSync(ca.cert, readFileSync(ca.key));
  await host.duckctl("tls", "renew", "--dir", dir);
  await host.run("duck-coordinator", "reload", "-c", host.file);
  const agents = createGrpcClient(AgentJoinService, host.grpc, { authority: next.cert });
  const members = createGrpcClient(EnrollService, host.raft, { authority: next.cert });
  for (const client of [agents, members]) atEnd(t, () => client.close());
  const { cert } = await createSelfSigned({ role: "agent", name: "a1", cluster: "clusterduck" }, { wallMs });
  const joinWith = (token: string) => agents.call.joinAgent({ token, agentId: "a1", certificate: cert });

  assert.equal((await agents.call.getTier({})).authorities, next.cert);
  assert.equal((await members.call.getAuthorities({})).authorities, next.cert);
  await assert.rejects(joinWith(oldToken), { code: "NOT_ADMITTED", message: /CA/ });
  assert.equal((await joinWith(await newToken())).authorities, next.cert);
});
