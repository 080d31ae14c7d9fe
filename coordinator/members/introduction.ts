import type { MessageInitShape } from "@bufbuild/protobuf";
import type { CallContext, CallOptions } from "../../common/grpc/service.js";
import { canonicalAddress } from "../../common/model/address.js";
import { fromName, invalidMessage } from "../../common/wire/values.js";
import type {
  Founder as WireFounder,
  FoundingView as WireView,
  FoundingViewSchema,
  IntroduceRequest,
  IntroduceResponseSchema,
} from "../../proto/gen/clusterduck/v1/tier_pb.js";
import type { Founder, FoundingView } from "./founding.js";
import { assertSpeaksForItself } from "./identity.js";
import type { TierCalls } from "./member-clients.js";
import type { Caller, TierPassphrase } from "./tier-passphrase.js";

type Introducing = { readonly version: string; readonly passphrase: TierPassphrase };

/**
 * Tells the coordinator at an address who this one is. Resolves with who that one is; null: it does not say.
 * @throws ClusterduckError
 */
export async function introduceTo(
  calls: TierCalls,
  address: string,
  own: FoundingView,
  { version, passphrase, call }: Introducing & { readonly call: CallOptions },
): Promise<FoundingView | null> {
  const { proof, assertConfirmed } = await passphrase.prove(calls, address, callerOf(own), call);
  const request = { view: encodeView(own, version), ...(proof === undefined ? {} : { proof }) };
  const { view, confirmation } = await calls.introduce(request, call);
  assertConfirmed(confirmation);
  return view === undefined ? null : decodeView(view);
}

/** The other end, at a coordinator that has not joined or founded anything yet, or that has. */
export function introductions(
  options: Introducing & {
    readonly view: () => FoundingView;
    readonly onView: (view: FoundingView) => void;
  },
): (
  request: IntroduceRequest,
  context: CallContext,
) => Promise<MessageInitShape<typeof IntroduceResponseSchema>> {
  const { view, onView, version, passphrase } = options;
  return async (request, context) => {
    if (request.view === undefined) throw invalidMessage("the coordinator's identity is missing");
    const told = decodeView(request.view);
    assertSpeaksForItself(told.self.id, context.identity);
    const confirmation = passphrase.admit(request.proof, callerOf(told), context);
    onView(told);
    return {
      view: encodeView(view(), version),
      ...(confirmation === undefined ? {} : { confirmation }),
    };
  };
}

/** Who introduces itself, and what its proof of the passphrase covers. */
function callerOf({ self, expect, promised, clusterId }: FoundingView): Caller {
  const list = [self, ...(promised ?? [])].map(({ id, address, diskId }) => [id, address, diskId]);
  return { id: self.id, subject: JSON.stringify(["introduce", expect, clusterId, ...list]) };
}

export function encodeView(view: FoundingView, version: string): MessageInitShape<typeof FoundingViewSchema> {
  const { self, expect, known, promised, clusterId, members } = view;
  return {
    self: { ...self },
    expect,
    known: known.map((each) => ({ ...each })),
    promised: (promised ?? []).map((each) => ({ ...each })),
    clusterId,
    members: members.map((each) => ({ ...each })),
    version,
  };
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
  };
}

function decodeFounder({ id, address, diskId }: WireFounder): Founder {
  return {
    id: fromName(id, "a coordinator's ID"),
    // One spelling, as what was heard is kept by address, and an address that is none must get into no log.
    address: canonicalAddress(fromName(address, "a coordinator's address")),
    diskId: fromName(diskId, "a coordinator's disk ID"),
  };
}
