import { requestHeaders } from "../../config/checks/http-options.js";
import type { NotifyAction } from "../../config/schema/triggers/notify.js";
import { ClusterduckError } from "../../errors.js";
import { readSecretFile } from "../../system/secret-file.js";
import { refusalIn } from "../notices/refusals.js";
import { jsonHeaders, type HttpMessage } from "./send.js";

export type HttpReceiver = Exclude<NotifyAction, { readonly via: "mail" }>;

/** Reads the receiver's password, routing key or URL. Empty if it needs none. Throws if its file is unusable. */
export async function readReceiverSecret(action: NotifyAction): Promise<string> {
  const read = async (text: string | undefined, file: string | undefined, key: string): Promise<string> =>
    text ?? (file === undefined ? "" : (await readSecretFile(file, key)).trim());
  if (action.via === "mail") return read(action.password, action.password_file, "password_file");
  if (action.via === "pagerduty")
    return read(action.routing_key, action.routing_key_file, "routing_key_file");
  const url = await read(action.url, action.url_file, "url_file");
  if (URL.canParse(url) && /^https?:$/.test(new URL(url).protocol)) return url;
  throw new ClusterduckError(
    "CONFIG_INVALID",
    `Cannot use url_file "${action.url_file}": it does not contain a URL such as https://HOST/PATH`,
  );
}

/** Builds a request to a receiver, without a body. @throws ClusterduckError if `headers_file` is unusable. */
export async function loadRequest(action: HttpReceiver, secret: string): Promise<Omit<HttpMessage, "body">> {
  const { via, timeoutMs } = action;
  const { headers = {}, headers_file: file, tls } = via === "url" || via === "alertmanager" ? action : {};
  return {
    url: via === "pagerduty" ? action.url : secret,
    headers: jsonHeaders({ ...headers, ...(file === undefined ? {} : await readHeaders(file)) }),
    secrets: [secret],
    tls,
    timeoutMs,
    refusalIn: (body) => refusalIn(via, body),
  };
}

/** One `Name: value` per line, like `curl -H @FILE`. Errors quote no text, because it may be a secret. */
async function readHeaders(file: string): Promise<Record<string, string>> {
  const lines = (await readSecretFile(file, "headers_file")).split("\n").map((line) => line.trim());
  const headers = lines.flatMap((line, at) => {
    if (line === "") return [];
    const colon = line.indexOf(":");
    const [name, value] = [line.slice(0, Math.max(0, colon)), line.slice(colon + 1).trim()];
    const problem =
      colon < 1
        ? 'is not "Name: value"'
        : requestHeaders.safeParse({ [name]: value }).error?.issues[0]?.message;
    if (problem === undefined) return [[name, value] as const];
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `Cannot use headers_file "${file}": line ${at + 1} ${problem}`,
    );
  });
  return Object.fromEntries(headers);
}
