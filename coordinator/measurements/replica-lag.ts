/**
 * Reads replication lag from the facts of the `info` check. Only the primary's figure is used: it compares both offsets
 * at one instant, whereas a replica cannot know about writes that it has not received.
 */
import { parseAddress } from "../../common/model/address.js";
import type { Facts } from "../../common/model/observation.js";
import { joinAddress } from "../../redis/role.js";

/** The lag of each replica that a primary lists. Redis lists no replica that is disconnected or in a full sync. */
export function replicaLagsOf(primary: Facts): { readonly addr: string; readonly bytes: number }[] {
  const offset = Number(primary["master_repl_offset"]);
  return (primary["replica_lag_bytes"] ?? "").split(" ").flatMap((entry) => {
    const [addr = "", text = ""] = entry.split("=");
    if (!/^\d{1,15}$/.test(text)) return [];
    const bytes = Number(text);
    // Until its first acknowledgement, a replica that has just connected is listed with offset 0.
    return bytes > 0 && bytes >= offset ? [] : [{ addr, bytes }];
  });
}

/** The address under which the primary lists a replica, if that may differ from the node's address. */
export function listedAddressOf(addr: string, replica: Facts): string | null {
  const host = replica["replica_announce_ip"] ?? replica["ip"];
  const port = replica["replica_announce_port"];
  if (host === undefined && port === undefined) return null;
  const address = parseAddress(addr);
  return address.kind === "tcp" ? joinAddress(host ?? address.host, port ?? address.port) : null;
}
