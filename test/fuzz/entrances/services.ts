/** Every method of the services that operators, coordinators and Envoys call, each with a certificate that lets them. */
import type { DescService } from "@bufbuild/protobuf";
import type { TlsRole } from "../../../common/tls/identity.js";
import { methodPath } from "../../../common/grpc/service.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { TierService } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import { AggregatedDiscoveryService } from "../../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import { LoadReportingService } from "../../../proto/gen/envoy/service/load_stats/v3/lrs_pb.js";
import { RawGrpcClient, grpcFrame } from "../raw-grpc-client.js";
import type { OpenInterface } from "../entrance.js";
import { messageBytes } from "../messages.js";
import type { Vocabulary } from "../messages.js";
import { wordsFor } from "../words.js";

const TYPE = "type.googleapis.com/envoy.config";
const ENVOY_WORDS: Vocabulary = {
  node: [
    { id: "e1", cluster: "edge" },
    { id: "e2", cluster: "edge", userAgentName: "gRPC" },
  ],
  typeUrl: ["cluster.v3.Cluster", "listener.v3.Listener", "endpoint.v3.ClusterLoadAssignment"].map(
    (name) => `${TYPE}.${name}`,
  ),
  responseNonce: ["", "1", "2"],
};
/** Of what a configuration may say, no more than what is looked at and forgotten. */
const OPERATORS_WORDS: Vocabulary = {
  id: ["nobody"],
  to: ["nobody"],
  isDryRun: [true],
  name: ["edge", "web"],
};

const METHODS = Object.keys(ControlService.method);

export const openOperators = opening("operators", [ControlService], "client", "grpc", OPERATORS_WORDS);
export const openEnvoys = opening(
  "Envoys",
  [AggregatedDiscoveryService, LoadReportingService],
  "balancer",
  "grpc",
  ENVOY_WORDS,
);
export const openMembers = opening("coordinators", [RaftService, TierService], "member", "raft", {
  method: METHODS,
  caller: ["somebody"],
});

function opening(
  name: string,
  services: readonly DescService[],
  role: TlsRole,
  place: "grpc" | "raft",
  more: Vocabulary,
): OpenInterface {
  const methods = services.flatMap((service) => service.methods);
  return async (target) => {
    const holder = role === "member" ? target.played : role === "balancer" ? "edge" : "fuzz";
    const certificate = await target.certificate(role, holder);
    const callers = target.members.map((member) => new RawGrpcClient(member[place], certificate));
    const words = { ...wordsFor(target), ...more };
    return {
      name,
      talk: async (chance) => {
        const method = chance.pick(methods);
        const count = method.methodKind === "bidi_streaming" ? 1 + chance.size(30) : 1;
        const frames = Array.from({ length: count }, () =>
          grpcFrame(messageBytes(method.input, chance, words)),
        );
        await chance.pick(callers).call(methodPath(method), frames, chance.below(3));
      },
      close: () => callers.forEach((caller) => caller.close()),
    };
  };
}
