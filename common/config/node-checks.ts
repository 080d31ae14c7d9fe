import type { NodeAttributes } from "../model/node.js";
import type { CheckConfig } from "./checks/index.js";

/**
 * A cluster's checks for one node, with `port` taken from the attribute that `port_attribute` names. An invalid port is
 * passed on, so that the check reports it instead of testing another node's port.
 */
export function checksForNode(
  checks: readonly CheckConfig[],
  attributes: NodeAttributes,
): readonly CheckConfig[] {
  // Callers compare the list by identity first.
  if (checks.every(({ options }) => options["port_attribute"] === undefined)) return checks;
  return checks.map((check) => {
    const name = check.options["port_attribute"];
    const value = typeof name === "string" && Object.hasOwn(attributes, name) ? attributes[name] : undefined;
    if (value === undefined) return check;
    // Container labels are text.
    const port = /^\d+$/.test(String(value)) ? Number(value) : value;
    return { ...check, options: { ...check.options, port } };
  });
}
