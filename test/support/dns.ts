/** Runs the agent's DNS server in the test process, and provides queries and fake recursors for it. */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";
import type { TestContext } from "node:test";
import { RECURSION_AVAILABLE, RECURSION_DESIRED, decode, encode, streamEncode } from "dns-packet";
import type { Answer, OptAnswer, Packet, RecordType } from "dns-packet";
import { KnownServices } from "../../modules/discovery/agent/known-services.js";
import { serveDiscovery } from "../../modules/discovery/agent/serve.js";
import { systemClock } from "../../common/async/clock.js";
import type { ListenConfig } from "../../common/config/schema/values.js";
import { silentLogger } from "../../common/logging/logger.js";
import type { ServiceNode, Services } from "../../common/model/discovery/services.js";
import { seededRandom } from "./seeded-random.js";
import { atEnd } from "./at-end.js";
import { freeDnsPort } from "./free-port.js";

/** The network identity of the agent under test. */
export const LOCAL_IDENTITY = "this host";

export function servicesOfCluster(
  name: string,
  parts: readonly (Partial<ServiceNode> & { readonly addr: string })[],
): Services {
  const defaults = { ip: "", weight: 1, isBackup: false, isActive: true, isPrimary: false, isReplica: false };
  const nodes = parts.map((part) => ({ ...defaults, networkIdentity: "", ...part }));
  return new Map([[name, new Map(nodes.map((node) => [node.addr, node]))]]);
}

/** A cluster whose nodes are 127.0.1.1, 127.0.1.2 and so on. */
export function clusterOfSize(name: string, size: number, port = 80): Services {
  const addrOf = (at: number): string => `127.0.${1 + Math.floor(at / 250)}.${1 + (at % 250)}:${port}`;
  return servicesOfCluster(
    name,
    Array.from({ length: size }, (_, at) => ({ addr: addrOf(at) })),
  );
}

/** @param services Null if no coordinator has sent any yet. */
export function knownServices(services: Services | null): KnownServices {
  const stored = services === null ? null : { position: { term: 1, index: 7 }, services, indexes: new Map() };
  return new KnownServices(LOCAL_IDENTITY, stored);
}

/** Returns the port on 127.0.0.1. */
export async function startDns(
  t: TestContext,
  services: Services,
  recursors: readonly ListenConfig[] = [],
): Promise<number> {
  const port = await freeDnsPort();
  const config = {
    dns: { host: "127.0.0.1", port },
    http: null,
    recursors,
    dnsTrustedClients: [],
    datacenter: "dc1",
    dnsConsulDomain: true,
  };
  const [served] = await serveDiscovery({
    config,
    services: knownServices(services),
    clock: systemClock,
    random: seededRandom(1),
    logger: silentLogger,
  });
  atEnd(t, () => served?.close());
  return port;
}

export function query(name: string, type: RecordType | "ANY" = "A", ...additionals: Answer[]): Buffer {
  return encode({
    type: "query",
    id: 5,
    flags: RECURSION_DESIRED,
    questions: [{ name, type: type as RecordType }],
    additionals,
  });
}

export function edns(udpPayloadSize: number, changes: Partial<OptAnswer> = {}): OptAnswer {
  return {
    type: "OPT",
    name: ".",
    udpPayloadSize,
    ednsVersion: 0,
    extendedRcode: 0,
    flags: 0,
    flag_do: false,
    options: [],
    ...changes,
  };
}

export function rcodeOf(response: Packet): string | undefined {
  return (response as { readonly rcode?: string }).rcode;
}

export type Recursor = ListenConfig & {
  readonly received: readonly { readonly data: Buffer; readonly isTcp: boolean }[];
};

/** A recursor that resolves every name to 192.0.2.9, or sends what `respond` makes of that response. */
export async function startRecursor(
  t: TestContext,
  respond: (response: Packet, data: Buffer) => readonly Packet[] = (response) => [response],
): Promise<Recursor> {
  const [host, port] = ["127.0.0.1", await freeDnsPort()];
  const received: Recursor["received"][number][] = [];
  const responsesTo = (data: Buffer, isTcp: boolean): readonly Packet[] => {
    received.push({ data, isTcp });
    const { id, questions = [] } = decode(data);
    const answers = questions.map(({ name }) => ({ name, type: "A", data: "192.0.2.9" }) as const);
    return respond({ type: "response", id, flags: RECURSION_AVAILABLE, questions, answers }, data);
  };
  const udp = createSocket("udp4").on("message", (data, from) => {
    for (const response of responsesTo(data, false)) udp.send(encode(response), from.port, from.address);
  });
  const tcp = createServer((socket) => {
    socket
      .on("error", () => undefined)
      .on("data", (data: Buffer) => {
        for (const response of responsesTo(data.subarray(2), true)) socket.write(streamEncode(response));
      });
  });
  await Promise.all([once(udp.bind(port, host), "listening"), once(tcp.listen(port, host), "listening")]);
  atEnd(t, () => [udp.close(), tcp.close()]);
  return { host, port, received };
}
