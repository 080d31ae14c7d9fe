import type { Switchover } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ControlContext, RemovalRequest } from "../context.js";

/** Removes a node or an agent after the modules have moved primaries away from it. */
export async function removeAfterSwitchovers(
  { modules, replica }: ControlContext,
  request: RemovalRequest,
  remove: () => Promise<number>,
): Promise<{ index: bigint; switchovers: Omit<Switchover, "$typeName">[]; isConfirmationNeeded: boolean }> {
  await modules.startForState(replica.state);
  const switchovers: Omit<Switchover, "$typeName">[] = [];
  for (const { beforeRemoval } of modules.running)
    switchovers.push(...((await beforeRemoval?.(request)) ?? []));
  const isConfirmationNeeded = request.needsConfirmation && switchovers.length > 0;
  return { index: isConfirmationNeeded ? 0n : BigInt(await remove()), switchovers, isConfirmationNeeded };
}
