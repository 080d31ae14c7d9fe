/** Fuzzes the stream on which agents report to a coordinator. */
import { AgentService } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { methodPath } from "../../../common/grpc/service.js";
import { RawGrpcClient, grpcFrame, ALPN_OFFERS } from "../raw-grpc-client.js";
import type { OpenInterface } from "../fuzz-interface.js";
import { anyMessage, messageBytes } from "../messages.js";
import { vocabularyFor } from "../vocabulary.js";

export const openAgents: OpenInterface = async (target) => {
  const certificate = await target.certificate("agent", "a2");
  const clients = target.members.flatMap(({ grpc }) =>
    ALPN_OFFERS.map((ALPNProtocols) => new RawGrpcClient(grpc, { ...certificate, ALPNProtocols })),
  );
  const vocabulary = vocabularyFor(target);
  const { input } = AgentService.method.connect;
  const hello = input.fields.find(({ localName }) => localName === "hello")?.message;
  if (hello === undefined) throw new Error("agents say no hello any more");
  return {
    name: "agents",
    converse: async (chance) => {
      const first = { message: { case: "hello", value: anyMessage(hello, chance, vocabulary, 1) } };
      const messages = [messageBytes(input, chance, {}, chance.oneIn(10) ? {} : first)];
      for (let count = chance.size(50); count > 0; count--)
        messages.push(messageBytes(input, chance, vocabulary));
      const frames = messages.map((message) => grpcFrame(message));
      await chance.pick(clients).call(methodPath(AgentService.method.connect), frames, chance.below(3));
    },
    close: () => clients.forEach((client) => client.close()),
  };
};
