import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";

import { systemClock } from "../../../common/async/clock.js";
import type { SecretConfig } from "../../../common/config/schema/values.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { PassphraseProofSchema } from "../../../proto/gen/clusterduck/v1/passphrase_pb.js";
import { temporaryFolder } from "../../../test/support/at-end.js";
import { projectVolume } from "../../../test/support/projected-volume.js";
import type { TierCalls } from "../member-clients.js";
import { TierPassphrase } from "./tier-passphrase.js";

test("a changed passphrase_file applies to the next join, and an empty one changes nothing", async (t) => {
  const volume = await temporaryFolder(t);
  const [file, first] = [join(volume, "passphrase"), "the-first-passphrase-of-this-test"];
  const open = (passphrase: SecretConfig) =>
    TierPassphrase.open({ passphrase, tls: null, clock: systemClock, logger: silentLogger });
  projectVolume(volume, { passphrase: first });
  const [member, joiner, outdated] = [
    await open({ file }),
    await open({ file }),
    await open({ text: first }),
  ];
  const calls = { challenge: () => member.challenge(), serverFingerprint: () => "" } as unknown as TierCalls;
  const admit = async (other: TierPassphrase) => {
    const caller = { id: "c2", subject: "join" };
    const { proof } = await other.prove(calls, "c1.test", caller, {});
    return member.admit(create(PassphraseProofSchema, proof), caller, {
      caller: "127.0.0.1:1",
      identity: null,
    });
  };

  for (const passphrase of ["the-second-passphrase-of-this-test", ""]) {
    projectVolume(volume, { passphrase });

    assert.ok(await admit(joiner));
    await assert.rejects(admit(outdated), /wrong passphrase/);
  }
});
