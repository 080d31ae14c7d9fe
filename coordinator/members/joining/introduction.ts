import type { MessageInitShape } from "@bufbuild/protobuf";
import type { CallOptions, ServiceHandlers } from "../../../common/grpc/service.js";
import { canonicalAddress } from "../../../common/model/address.js";
import { fromName, invalidMessage } from "../../../common/wire/values.js";
import type {
  Founder as WireFounder,
  FoundingView as WireView,
  FoundingViewSchema,
  TierService,
} from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { Founder, FoundingView } from "./bootstrap-protocol.js";
import { assertCertifiedAs } from "../identity.js";
import type { TierCalls } from "../member-clients.js";
import type { PassphraseCaller, TierPassphrase } from "../credentials/tier-passphrase.js";

type IntroductionOptions = { readonly version: string; readonly passphrase: TierPassphrase };

/** Sends this coordinator's bootstrap view to a peer. Returns the peer's, or null. @throws ClusterduckError */
export async function introduceTo(
  calls: TierCalls,
  address: string,
  own: FoundingView,
  { version, passphrase, call }: IntroductionOptions & { readonly call: CallOptions },
): Promise<FoundingView | null> {
  const { proof, assertConfirmed } = await passphrase.prove(calls, address, callerOf(own), call);
  const { view, confirmation } = await calls.introduce({ view: encodeView(own, version), proof }, call);
  assertConfirmed(confirmation);
  return view === undefined ? null : decodeView(view);
}

/** The server side of `introduceTo`, used both during bootstrap and by members of a running tier. */
export function introduceHandler(
  options: IntroductionOptions & {
    readonly view: (callerId: string) => FoundingView;
    readonly onView: (view: FoundingView) => void;
  },
): ServiceHandlers<typeof TierService>["introduce"] {
  const { view, onView, version, passphrase } = options;
  return async (request, context) => {
    if (request.view === undefined) throw invalidMessage("the coordinator's identity is missing");
    const peerView = decodeView(request.view);
    assertCertifiedAs(peerView.self.id, context.identity);
    const confirmation = passphrase.admit(request.proof, callerOf(peerView), context);
    onView(peerView);
    return { view: encodeView(view(peerView.self.id), version), confirmation };
  };
}

/** The sender of a view, and the fields that its passphrase proof covers. */
function callerOf({ self, expect, promised, clusterId }: FoundingView): PassphraseCaller {
  const list = [self, ...(promised ?? [])].map(({ id, address, diskId }) => [id, address, diskId]);
  return { id: self.id, subject: JSON.stringify(["introduce", expect, clusterId, ...list]) };
}

export function encodeView(view: FoundingView, version: string): MessageInitShape<typeof FoundingViewSchema> {
  const { known, promised, members } = view;
  return { ...view, known: [...known], promised: [...(promised ?? [])], members: [...members], version };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function decodeView(wire: WireView): FoundingView {
  if (wire.self === undefined) throw invalidMessage("the coordinator's identity is missing");
  return {
    self: decodeFounder(wire.self),
    expect: wire.expect,
    known: wire.known.map(decodeFounder),
    promised: wire.promised.length === 0 ? null : wire.promised.map(decodeFounder),
    clusterId: wire.clusterId,
    members: wire.members.map(decodeFounder),
    ...(wire.acceptsRejoin ? { acceptsRejoin: true } : {}),
  };
}

function decodeFounder({ id, address, diskId }: WireFounder): Founder {
  return {
    id: fromName(id, "a coordinator's ID"),
    // Views are keyed by address, and an invalid address must never reach the log.
    address: canonicalAddress(fromName(address, "a coordinator's address")),
    diskId: fromName(diskId, "a coordinator's disk ID"),
  };
}
