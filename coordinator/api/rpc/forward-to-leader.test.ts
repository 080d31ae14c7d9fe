import assert from "node:assert/strict";
import { test } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import { bindService } from "../../../common/grpc/service.js";
import type { ServiceHandlers } from "../../../common/grpc/service.js";
import type { TlsIdentity } from "../../../common/tls/identity.js";
import { AddNodeRequestSchema, ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { ForwardCallRequestSchema } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { MemberStatus, ReplicatedLog } from "../../log/replicated-log.js";
import { ADMIN_GRANT } from "../../../common/auth/roles.js";
import type { Grant } from "../../../common/auth/roles.js";
import { answerForwarded } from "./forward-to-leader.js";

const member = (name: string): TlsIdentity => ({ role: "member", name, cluster: "prod" });

test("the leader does what a member passes on, and says on whose behalf", async () => {
  const { answer, asked } = leader("c1");

  await answer(forwarded("addNode"), callBy(member("c2")));
  await answer(forwarded("addNode"), callBy(null));

  assert.deepEqual(asked, ["10.0.0.9:5000 via c2", "10.0.0.9:5000 via c2"]);
});

test("whoever may hear of one cluster hears from the leader of no other", async () => {
  const { answer, seen } = leader("c1");

  await answer({ ...forwarded("addNode"), clusters: ["web"] }, callBy(member("c2")));
  await answer(forwarded("addNode"), callBy(member("c2")));

  assert.deepEqual(seen, [["web"], null]);
});

test("who passed it on is on record by its certificate, whatever it calls itself", async () => {
  const { answer, asked } = leader("c1");

  await answer({ ...forwarded("addNode"), forwardedBy: "c1" }, callBy(member("c2")));

  assert.deepEqual(asked, ["10.0.0.9:5000 via c2"]);
});

test("a certificate outlives membership: who was removed passes nothing on", async () => {
  const { answer, asked } = leader("c1");

  await assert.rejects(answer(forwarded("addNode"), callBy(member("c3"))), {
    code: "PERMISSION_DENIED",
    message: /member "c3": it is not a member/,
  });
  assert.deepEqual(asked, []);
});

test("a follower passes nothing further, and nobody gets at what is not for passing on", async () => {
  await assert.rejects(leader("c2").answer(forwarded("addNode"), callBy(member("c2"))), {
    code: "NOT_LEADER",
  });
  await assert.rejects(leader("c1").answer(forwarded("saveSnapshot"), callBy(member("c2"))), {
    code: "INVALID_ARGUMENT",
  });
});

test("what is no request is refused as that, and is no fault of the leader's", async () => {
  const { answer, asked } = leader("c1");
  const request = Buffer.from("ffffffffffffffffffffffff", "hex");

  await assert.rejects(answer({ ...forwarded("addNode"), request }, callBy(member("c2"))), {
    code: "INVALID_ARGUMENT",
    message: "Cannot read a AddNodeRequest: the message is malformed",
  });
  assert.deepEqual(asked, []);
});

/** Coordinator c1 of a tier of c1 and c2. */
function leader(leaderId: string) {
  const asked: string[] = [];
  const seen: Grant["clusters"][] = [];
  const handlers: Partial<ServiceHandlers<typeof ControlService>> = {
    addNode: async (_request, { caller, who }) => {
      asked.push(caller);
      seen.push(who.clusters);
      return {};
    },
  };
  const control = bindService(ControlService, handlers as ServiceHandlers<typeof ControlService>);
  const log: Pick<ReplicatedLog, "leadership" | "onLeadership" | "status"> = {
    leadership: () => ({ leaderId, term: 1, isLeader: leaderId === "c1" }),
    onLeadership: () => () => undefined,
    status: () => ({ commitIndex: 1, firstIndex: 1, bytes: 0, members: ["c1", "c2"].map(memberOf) }),
  };
  return { answer: answerForwarded(control, log), asked, seen };
}

function forwarded(method: string) {
  const request = toBinary(AddNodeRequestSchema, create(AddNodeRequestSchema, {}));
  return create(ForwardCallRequestSchema, { method, request, caller: "10.0.0.9:5000", forwardedBy: "c2" });
}

function callBy(identity: TlsIdentity | null) {
  const who = { ...ADMIN_GRANT, name: "c2", from: "127.0.0.1:9" };
  return { signal: new AbortController().signal, caller: "127.0.0.1:9", identity, who };
}

function memberOf(id: string): MemberStatus {
  return { id, role: "voter", address: `${id}:9910`, silentMs: 0, matchIndex: null };
}
