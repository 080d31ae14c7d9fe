import type { NodeRole } from "../../../common/model/node.js";
import type { ReportedRole } from "../../../common/model/observation.js";
import type { ExchangeResult } from "./exchange.js";
import type { HttpExpectation } from "./expectation.js";

/**
 * Finds the role whose path returns a passing status. A node that is promoted between the first two requests denies
 * both roles, so the primary's path is requested again before the node counts as neither.
 * @returns The last response, and the role. The role is null if the node did not respond at all.
 */
export async function queryRole(
  paths: Readonly<Record<NodeRole, string>>,
  { isPassing }: Pick<HttpExpectation, "isPassing">,
  send: (path: string) => Promise<ExchangeResult>,
): Promise<{ readonly result: ExchangeResult; readonly role: ReportedRole | null }> {
  let result = await send(paths.primary);
  if (result.kind !== "answered") return { result, role: null };
  if (isPassing(result.head.status)) return { result, role: "primary" };
  for (const role of ["replica", "primary"] as const) {
    result = await send(paths[role]);
    // The node has denied being the primary, which must stop writes even if this request fails.
    if (result.kind !== "answered") break;
    if (isPassing(result.head.status)) return { result, role };
  }
  return { result, role: "none" };
}
