import assert from "node:assert/strict";
import { test } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import { ADMIN_GRANT } from "../../../common/auth/roles.js";
import { bindService } from "../../../common/grpc/service.js";
import type { CallContext, ServiceHandlers } from "../../../common/grpc/service.js";
import { ControlService, ReloadBalancerRequestSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { ForwardCallRequestSchema } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { MemberStatus, ReplicatedLog } from "../../log/replicated-log.js";
import type { MemberClients } from "../../members/member-clients.js";
import { handleForwarded } from "./forward-to-leader.js";
import type { UnaryControlHandler } from "./forward-to-leader.js";
import { reloadEverywhere } from "./reload-everywhere.js";

test("a reload reaches the proxies of every reachable coordinator", async () => {
  const { reloaded, members } = setUp(["c1", "c2", "c3", "c4"], "c2", { dead: "c3" });
  const reload = members.get("c2")?.control.handlers["reloadBalancer"] as UnaryControlHandler;

  const response = await reload(create(ReloadBalancerRequestSchema, { name: "edge", waitMs: 1_000 }), CALL);

  assert.deepEqual(reloaded.sort(), ["c1 edge", "c2 edge", "c4 edge"]);
  const { proxies } = response as { proxies: { result: string }[] };
  assert.deepEqual(
    proxies.map(({ result }) => result),
    ["reloaded", "reloaded", "unconfirmed", "reloaded"],
  );
});

test("a follower accepts a forwarded reload only from its leader", async () => {
  const { reloaded, members } = setUp(["c1", "c2", "c3"], "c2", {});
  const request = toBinary(
    ReloadBalancerRequestSchema,
    create(ReloadBalancerRequestSchema, { name: "edge" }),
  );
  const call = { method: "reloadBalancer", request, caller: "alice", forwardedBy: "c3" };

  await assert.rejects(async () => members.get("c1")?.handle(create(ForwardCallRequestSchema, call), CALL), {
    code: "NOT_LEADER",
  });
  assert.deepEqual(reloaded, []);
});

const CALL: CallContext = {
  signal: new AbortController().signal,
  caller: "127.0.0.1:9",
  identity: null,
  who: { ...ADMIN_GRANT, name: "alice", from: "127.0.0.1:9" },
};

/** Coordinators that call each other in memory. `reloaded` records each reload. */
function setUp(ids: readonly string[], leaderId: string, { dead }: { readonly dead?: string }) {
  const reloaded: string[] = [];
  const members = new Map(
    ids.map((id) => {
      const handlers: Partial<ServiceHandlers<typeof ControlService>> = {
        reloadBalancer: async ({ name }) => {
          reloaded.push(`${id} ${name}`);
          return {
            proxies: ids.map((target) => ({ target, result: target === id ? "reloaded" : "unconfirmed" })),
          };
        },
      };
      const own = bindService(ControlService, handlers as ServiceHandlers<typeof ControlService>);
      const log: Pick<ReplicatedLog, "leadership" | "onLeadership" | "status"> = {
        leadership: () => ({ leaderId, term: 1, isLeader: leaderId === id }),
        onLeadership: () => () => undefined,
        status: () => ({ commitIndex: 1, firstIndex: 1, bytes: 0, members: ids.map(memberOf) }),
      };
      const control = reloadEverywhere(own, { id, log, clients: { to } });
      return [id, { control, handle: handleForwarded(control, log) }] as const;
    }),
  );
  function to(id: string): ReturnType<MemberClients["to"]> {
    const forwardCall = async (call: Parameters<ReturnType<typeof handleForwarded>>[0]) => {
      const member = members.get(id);
      if (member === undefined || id === dead) throw new Error("unreachable");
      return member.handle(create(ForwardCallRequestSchema, call), CALL);
    };
    return { forwardCall } as unknown as ReturnType<MemberClients["to"]>;
  }
  return { reloaded, members };
}

function memberOf(id: string): MemberStatus {
  return { id, role: "voter", address: `${id}:9910`, silentMs: 0, matchIndex: null };
}
