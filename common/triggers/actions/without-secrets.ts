import { tryOr } from "../../errors.js";

/** The parts of a request that may contain secrets. */
export type SentRequest = {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  /** Secrets in addition to those in the URL and the headers. */
  readonly secrets?: readonly string[];
};

/** The part of a URL that is safe to show. The rest may be a secret. */
export function originOf(url: string): string {
  const { protocol, host } = new URL(url);
  return `${protocol}//${host}`;
}

/** Shorter strings would match ordinary text. */
const SECRET_CHARS_MIN = 6;

/** Redacts a request's secrets from a response. Many receivers echo an unknown path or a rejected token. */
export function withoutSecrets(text: string, { url, headers, secrets = [] }: SentRequest): string {
  const { username, password, pathname, search, searchParams } = new URL(url);
  const candidates = [
    ...secrets,
    `${pathname}${search}`,
    ...[username, password, ...pathname.split("/"), ...searchParams.values()],
    ...Object.entries(headers).flatMap(([name, value]) =>
      /^(content-type|user-agent|webhook-id|webhook-timestamp)$/i.test(name)
        ? []
        : [value, ...value.split(" ")],
    ),
  ];
  return candidates
    .flatMap((value) => [value, percentDecode(value)])
    .filter((value) => value.length >= SECRET_CHARS_MIN)
    .sort((a, b) => b.length - a.length)
    .reduce((redacted, value) => redacted.replaceAll(value, "(secret)"), text);
}

/** Decodes percent-encoding. Invalid input is returned unchanged. */
export function percentDecode(value: string): string {
  return tryOr(() => decodeURIComponent(value), value);
}
