/** Fuzzes configuration parsing with mutated YAML. All requests are dry runs. */
import { readFileSync, readdirSync } from "node:fs";
import { create, toBinary } from "@bufbuild/protobuf";
import { methodPath } from "../../../common/grpc/service.js";
import { ApplyConfigRequestSchema, ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { RawGrpcClient, grpcFrame } from "../raw-grpc-client.js";
import type { OpenInterface } from "../fuzz-interface.js";
import { mangledText } from "../mangle.js";

const EXAMPLES = new URL("../../../examples/", import.meta.url);

export const openConfigurations: OpenInterface = async (target) => {
  const certificate = await target.certificate("client", "fuzz");
  const clients = target.members.map(({ grpc }) => new RawGrpcClient(grpc, certificate));
  const texts = [readFileSync(target.members[0]?.file ?? "", "utf8"), ...exampleTexts()];
  return {
    name: "configurations",
    converse: async (chance) => {
      const yaml = mangledText(chance.pick(texts), chance, texts).toString();
      const request = create(ApplyConfigRequestSchema, {
        yaml,
        isDryRun: true,
        withRendered: chance.oneIn(2),
      });
      const frame = grpcFrame(toBinary(ApplyConfigRequestSchema, request));
      await chance.pick(clients).call(methodPath(ControlService.method.applyConfig), [frame]);
    },
    close: () => clients.forEach((client) => client.close()),
  };
};

export function exampleTexts(): readonly string[] {
  return readdirSync(EXAMPLES, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".yaml"))
    .map((name) => readFileSync(new URL(name, EXAMPLES), "utf8"));
}
