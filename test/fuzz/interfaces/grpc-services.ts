/** Fuzzes every gRPC method that operators, coordinators and Envoy call, with a certificate for that role. */
import type { DescService } from "@bufbuild/protobuf";
import type { TlsRole } from "../../../common/tls/identity.js";
import { methodPath } from "../../../common/grpc/service.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { TierService } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import { AggregatedDiscoveryService } from "../../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import { LoadReportingService } from "../../../proto/gen/envoy/service/load_stats/v3/lrs_pb.js";
import { RawGrpcClient, grpcFrame } from "../raw-grpc-client.js";
import type { OpenInterface } from "../fuzz-interface.js";
import { messageBytes } from "../messages.js";
import type { Vocabulary } from "../messages.js";
import { vocabularyFor } from "../vocabulary.js";

const TYPE = "type.googleapis.com/envoy.config";
const ENVOY_VOCABULARY: Vocabulary = {
  node: [
    { id: "e1", cluster: "edge" },
    { id: "e2", cluster: "edge", userAgentName: "gRPC" },
  ],
  typeUrl: ["cluster.v3.Cluster", "listener.v3.Listener", "endpoint.v3.ClusterLoadAssignment"].map(
    (name) => `${TYPE}.${name}`,
  ),
  responseNonce: ["", "1", "2"],
};
/** Mostly dry runs and unknown ids, so that requests rarely change the configuration or the membership. */
const OPERATOR_VOCABULARY: Vocabulary = {
  id: ["nobody"],
  to: ["nobody"],
  isDryRun: [true],
  name: ["edge", "web"],
};

const METHODS = Object.keys(ControlService.method);

export const openOperators = grpcInterface(
  "operators",
  [ControlService],
  "client",
  "grpc",
  OPERATOR_VOCABULARY,
);
export const openEnvoys = grpcInterface(
  "Envoys",
  [AggregatedDiscoveryService, LoadReportingService],
  "balancer",
  "grpc",
  ENVOY_VOCABULARY,
);
export const openMembers = grpcInterface("coordinators", [RaftService, TierService], "member", "raft", {
  method: METHODS,
  caller: ["somebody"],
});

function grpcInterface(
  name: string,
  services: readonly DescService[],
  role: TlsRole,
  listener: "grpc" | "raft",
  extraVocabulary: Vocabulary,
): OpenInterface {
  const methods = services.flatMap((service) => service.methods);
  return async (target) => {
    const holder = role === "member" ? target.impersonatedId : role === "balancer" ? "edge" : "fuzz";
    const certificate = await target.certificate(role, holder);
    const clients = target.members.map((member) => new RawGrpcClient(member[listener], certificate));
    const vocabulary = { ...vocabularyFor(target), ...extraVocabulary };
    return {
      name,
      converse: async (chance) => {
        const method = chance.pick(methods);
        const count = method.methodKind === "bidi_streaming" ? 1 + chance.size(30) : 1;
        const frames = Array.from({ length: count }, () =>
          grpcFrame(messageBytes(method.input, chance, vocabulary)),
        );
        await chance.pick(clients).call(methodPath(method), frames, chance.below(3));
      },
      close: () => clients.forEach((caller) => caller.close()),
    };
  };
}
