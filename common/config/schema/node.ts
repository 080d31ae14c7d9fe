import * as z from "zod";
import type { NodeAttributes } from "../../model/node.js";
import { tagsField } from "../../model/tags.js";
import { tagList } from "./tags.js";
import { line, nodeAddr } from "./values.js";
import { refuseKey } from "./issues.js";

export type NodeConfig = {
  readonly addr: string;
  readonly attributes: NodeAttributes;
  /** Absent if there are none. */
  readonly tags?: readonly string[];
  readonly isDisabled: boolean;
  readonly isSpare: boolean;
};

const flag = z.boolean();
const count = z.int().min(0);
/** Not parsed, because it is copied to the proxy's file in the proxy's own syntax. */
const proxyTime = z
  .union([line, z.int().min(0)], "expected a duration such as 10s")
  .register(z.globalRegistry, { title: "nginx time" });
const anyScalar = z.union([line, z.number(), z.boolean()], "expected text, a number, true or false");

const attributeShape = {
  disabled: flag.optional().describe("Keep the node out of rotation until `duckctl nodes enable`"),
  spare: flag.optional().describe("Keep the node in reserve for `min_active_nodes`"),
  comment: line.optional().describe("Note that is appended to the node's server line"),
  weight: count
    .max(65_535)
    .optional()
    .describe("Share of the traffic relative to the other nodes. HAProxy's maximum is 256"),
  maxconn: count.optional().describe("HAProxy and Envoy: connection limit; further requests are queued"),
  cookie: anyScalar.optional().describe("HAProxy: cookie value that routes to this node"),
  check: flag.optional().describe("HAProxy: turn its own check of this server on or off"),
  backup: flag.optional().describe("Use the node only when all others are unavailable, one backup at a time"),
  max_conns: count.optional().describe("nginx: connection limit; further requests get 502"),
  max_fails: count.optional().describe("nginx: failures within `fail_timeout` before the server is skipped"),
  fail_timeout: proxyTime
    .optional()
    .describe("nginx: how long failures count, and how long the server is skipped"),
  route: line.optional().describe("nginx Plus: route name"),
  service: line.optional().describe("nginx 1.27.3 or later: SRV service name"),
  slow_start: proxyTime.optional().describe("nginx Plus: time over which the weight ramps up"),
  down: flag.optional().describe("nginx: send no traffic"),
  resolve: flag.optional().describe("nginx 1.27.3 or later: follow changes of the host name's addresses"),
  drain: flag.optional().describe("nginx: same as `down`"),
};

/** A node's attributes without its address, for commands. The rules are the same as in a file. */
export const nodeAttributes = z.object(attributeShape).catchall(anyScalar).superRefine(checkAttributeNames);

/** A node with attributes. Known attributes are validated; custom ones accept any scalar. */
export const nodeObject = z
  .object({
    addr: nodeAddr.describe("Where the node listens. An address may appear in several clusters"),
    tags: z
      .union([tagList, line, z.number(), z.boolean()], "expected a list of tags")
      .optional()
      .describe("Tags for service discovery: a list, or comma-separated text"),
    ...attributeShape,
  })
  .catchall(anyScalar)
  .superRefine(checkAttributeNames);

export const ATTRIBUTE_NAME = /^[A-Za-z_][A-Za-z0-9_.-]{0,63}$/;
export const INVALID_ATTRIBUTE_NAME = "is not a valid attribute name: use letters, digits, _ . and -";

function checkAttributeNames(attributes: Readonly<Record<string, unknown>>, context: z.RefinementCtx): void {
  for (const key of Object.keys(attributes))
    if (!ATTRIBUTE_NAME.test(key)) refuseKey(context, key, INVALID_ATTRIBUTE_NAME);
}

/** One entry of `nodes`: an address, or a mapping with `addr`. */
export const node = z
  .union([nodeAddr, nodeObject], "expected a node: host:port, or a mapping with addr")
  .transform((value) => (typeof value === "string" ? toNode({ addr: value }) : toNode(value)));

export function toNode(value: z.output<typeof nodeObject>): NodeConfig {
  const { addr, disabled, spare, tags, ...attributes } = value;
  const flags = { isDisabled: disabled ?? false, isSpare: spare ?? false };
  if (tags === undefined || typeof tags === "object")
    return { addr, attributes, ...tagsField(tags), ...flags };
  // A single value is a custom attribute, which templates may read. `ownTags` splits it.
  return { addr, attributes: { ...(attributes as NodeAttributes), tags }, ...flags };
}
