import { untilAborted, withAnySignal } from "../../../common/async/any-signal.js";
import { ClusterduckError } from "../../../common/errors.js";
import { createGrpcClient } from "../../../common/grpc/client.js";
import type { TlsSource } from "../../../common/tls/source.js";
import { RaftService } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import { coordinatorIdOf, rejoinIndexOf } from "../raft-id.js";
import { decodeEnvelope, encodeEnvelope } from "./codec.js";
import { actualRecipientOf, isMemberRemovedError } from "./peer-auth.js";
import type { LocalIdentity } from "./peer-auth.js";
import type { Peer } from "./peer-transport.js";

/** `removed`: the peer reports that the caller was removed. `unreachable` includes a coordinator with another ID or tier. */
export type PeerProbe = "reachable" | "removed" | "unreachable";

/** A recipient that no coordinator can be. Any member rejects it, and leaves the caller's real stream open. */
export const ANY_PEER = "*";

/** Sends a Raft handshake without messages. */
export function probePeer(
  { id, address }: Peer,
  options: { readonly own: LocalIdentity; readonly tls: TlsSource | null; readonly connectMs: number },
  signal: AbortSignal,
): Promise<PeerProbe> {
  const { own, tls, connectMs } = options;
  const { memberId: from, ...tier } = own;
  const ended = new AbortController();
  return withAnySignal([signal, ended.signal], async (either) => {
    // Keep the stream open until the peer has responded.
    const frames = async function* () {
      yield { envelope: encodeEnvelope({ ...tier, from, to: id, messages: [] }) };
      await untilAborted(either);
    };
    const expected = id === ANY_PEER ? {} : { member: coordinatorIdOf(id) };
    const client = createGrpcClient(RaftService, address, { tls, connectMs, ...expected });
    try {
      for await (const { envelope } of client.call.exchange(frames(), { signal: either })) {
        return decodeEnvelope(envelope).from === id ? "reachable" : "unreachable";
      }
      return "unreachable";
    } catch (thrown) {
      return thrown instanceof ClusterduckError ? resultOfRejection(id, thrown) : "unreachable";
    } finally {
      ended.abort();
      client.close();
    }
  });
}

/** A peer that has rejoined while the caller was away is part of a running tier, which a recovery would split. */
function resultOfRejection(id: string, rejection: ClusterduckError): PeerProbe {
  if (isMemberRemovedError(rejection)) return "removed";
  const actual = actualRecipientOf(rejection) ?? id;
  const hasRejoined =
    coordinatorIdOf(actual) === coordinatorIdOf(id) && rejoinIndexOf(actual) > rejoinIndexOf(id);
  return hasRejoined ? "reachable" : "unreachable";
}
