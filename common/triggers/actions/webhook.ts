import { createHmac } from "node:crypto";

import type { WebhookAction } from "../../config/schema/triggers/action.js";
import { messageOf } from "../../errors.js";
import { readSecretFile } from "../../system/secret-file.js";
import { failedOutcome } from "./action.js";
import type { ActionContext, ActionOutcome } from "./action.js";
import { jsonHeaders, postMessage } from "./send.js";

/**
 * Makes one attempt to post the event. Retries have the same `webhook-id`, so that the receiver can deduplicate them.
 * Source: the Standard Webhooks specification, version 1.0.0.
 */
export async function runWebhook(action: WebhookAction, context: ActionContext): Promise<ActionOutcome> {
  let secrets: readonly string[];
  try {
    secrets = await readSigningSecrets(action);
  } catch (thrown) {
    return failedOutcome(messageOf(thrown));
  }
  const body = context.input.trimEnd();
  const timestamp = String(Math.floor(context.clock.wallMs() / 1_000));
  const signed = `${context.key}.${timestamp}.${body}`;
  const signatures = secrets.map((secret) => `v1,${signatureOf(signed, secret)}`).join(" ");
  const headers = {
    ...jsonHeaders(action.headers),
    "webhook-id": context.key,
    "webhook-timestamp": timestamp,
    ...(signatures === "" ? {} : { "webhook-signature": signatures }),
  };
  const { url, tls, timeoutMs } = action;
  return postMessage({ url, headers, body, tls, timeoutMs, secrets }, context);
}

/** Reads the signing secrets, one per line. The file is read for each message, so that keys can be rotated. */
async function readSigningSecrets({ secrets, secretFile }: WebhookAction): Promise<readonly string[]> {
  if (secretFile === null) return secrets;
  const lines = (await readSecretFile(secretFile, "secret_file")).split("\n").map((line) => line.trim());
  return lines.filter((line) => line !== "");
}

function signatureOf(text: string, secret: string): string {
  return createHmac("sha256", keyOf(secret)).update(text).digest("base64");
}

/** Decodes base64 with an optional `whsec_` prefix, like the reference libraries. Other text is used as is. */
function keyOf(secret: string): Buffer {
  const encoded = secret.replace(/^whsec_/, "");
  const key = Buffer.from(encoded, "base64");
  return key.toString("base64").replace(/(?<!=)=+$/, "") === encoded.replace(/(?<!=)=+$/, "")
    ? key
    : Buffer.from(secret);
}
