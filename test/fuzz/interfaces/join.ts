/** Fuzzes agent joins and renewals with untrusted and corrupted certificates, in requests and TLS handshakes. */
import { createSecureContext } from "node:tls";
import { methodPath } from "../../../common/grpc/service.js";
import { createSelfSigned } from "../../../common/tls/issue.js";
import type { KeyPair } from "../../../common/tls/issue.js";
import { AgentJoinService } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { succeed } from "../../support/duckctl.js";
import { alterCertificate } from "../../support/altered-certificate.js";
import { RawGrpcClient, grpcFrame } from "../raw-grpc-client.js";
import type { Chance } from "../chance.js";
import type { OpenInterface } from "../fuzz-interface.js";
import { mangledText } from "../mangle.js";
import { messageBytes } from "../messages.js";

/** DER tags of strings, times and subject alternative names. */
const TAGS = [0x0c, 0x13, 0x17, 0x18, 0x1e, 0x81, 0x82, 0x86, 0x87, 0x88, 0xa0, 0xa4];

export const openJoins: OpenInterface = async ({ tier, members }) => {
  const token = (
    await succeed(tier, "agents", "add", "j*", "--uses", "9", "--valid", "1d", "-o", "name")
  ).trim();
  const hosts = await Promise.all(
    ["j1", "j2", "a1"].map(async (name) => ({
      name,
      ...(await createSelfSigned({ role: "agent", name, cluster: "test" }, { wallMs: Date.now() })),
    })),
  );
  return {
    name: "joins",
    converse: async (chance) => {
      const { name, cert, key } = chance.pick(hosts);
      const corrupted = alterCertificate(cert, (bytes) => changeOneByte(bytes, chance));
      const vocabulary = {
        token: [token, mangledText(token, chance).toString()],
        agentId: [name],
        certificate: [cert, corrupted, mangledText(cert, chance).toString()],
      };
      const keyPair = { key, cert: chance.pick([cert, corrupted, corrupted, `${cert}${corrupted}`]) };
      const tls = { rejectUnauthorized: false, ...(isLoadable(keyPair) ? keyPair : {}) };
      const client = new RawGrpcClient(chance.pick(members).grpc, tls);
      const method = chance.pick(AgentJoinService.methods);
      await client.call(methodPath(method), [grpcFrame(messageBytes(method.input, chance, vocabulary))]);
      client.close();
    },
    close: () => undefined,
  };
};

/** Changes one byte but not the length, because a certificate that OpenSSL cannot parse never reaches our code. */
function changeOneByte(bytes: Buffer, chance: Chance): Buffer {
  const tagged = [...bytes.keys()].filter((at) => TAGS.includes(bytes.readUInt8(at)));
  if (chance.oneIn(2)) bytes[chance.pick(tagged)] = chance.pick(TAGS);
  else bytes[chance.below(bytes.length)] = chance.below(256);
  return bytes;
}

function isLoadable(pair: KeyPair): boolean {
  try {
    createSecureContext(pair);
    return true;
  } catch {
    return false;
  }
}
