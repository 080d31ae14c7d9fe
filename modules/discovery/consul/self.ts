import { VERSION } from "../../../common/version.js";
import { uuidOf } from "./instance.js";

/** The Consul release whose responses ours are compared with. Clients parse it to choose the features that they use. */
const CONSUL_VERSION = "1.7.3";

export type SelfDescription = {
  readonly id: string;
  readonly datacenter: string;
  /** The address and port that the client has connected to. */
  readonly host: string;
  readonly port: number;
};

/** The body of `agent/self`. The gossip and coordinate fields have Consul's initial values. */
export function describeSelf({ id, datacenter, host, port }: SelfDescription): unknown {
  const uuid = uuidOf(id);
  return {
    Config: {
      Datacenter: datacenter,
      NodeName: id,
      NodeID: uuid,
      Revision: "",
      Server: false,
      Version: CONSUL_VERSION,
    },
    DebugConfig: {},
    Coord: { Vec: [0, 0, 0, 0, 0, 0, 0, 0], Error: 1.5, Adjustment: 0, Height: 0.00001 },
    Member: {
      Name: id,
      Addr: host,
      Port: port,
      Tags: { dc: datacenter, id: uuid, role: "node" },
      Status: 1,
      ProtocolMin: 1,
      ProtocolMax: 5,
      ProtocolCur: 2,
      DelegateMin: 2,
      DelegateMax: 5,
      DelegateCur: 4,
    },
    Stats: {},
    Meta: { "clusterduck-version": VERSION },
  };
}
