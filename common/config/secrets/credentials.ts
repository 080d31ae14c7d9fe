/** Extracts the credentials from a configuration, so that they can be masked in any text that quotes them. */
import { ARGUMENT_CREDENTIAL, EMBEDDED_CREDENTIAL, isSecretName } from "./patterns.js";

/** Masks the credentials that their context gives away, such as `password=…`. */
export function maskEmbedded(text: string): string {
  return text.replaceAll(EMBEDDED_CREDENTIAL, "$1$2(secret)");
}

/** Masks the credentials that follow a directive or an option, such as `requirepass …`. Only for files and commands. */
export function maskArguments(text: string): string {
  return text.replaceAll(ARGUMENT_CREDENTIAL, "$1$2(secret)");
}

/** The values under keys that name a secret, and the credentials within all other text. */
export function credentialsIn(value: unknown, key = ""): readonly string[] {
  if (Array.isArray(value)) return value.flatMap((item) => credentialsIn(item, key));
  if (typeof value === "object" && value !== null)
    return Object.entries(value).flatMap(([name, item]) => credentialsIn(item, name));
  if (typeof value !== "string" && typeof value !== "number") return [];
  const text = String(value);
  // Unlike `search`, `matchAll` copies the pattern, which is slow for thousands of attributes.
  const embedded = [EMBEDDED_CREDENTIAL, ARGUMENT_CREDENTIAL].flatMap((pattern) =>
    text.search(pattern) < 0 ? [] : [...text.matchAll(pattern)].map((match) => match[3] ?? ""),
  );
  // A TLS key is usually given as a path.
  const isPath = key === "key" && text.startsWith("/");
  const isSecret = !isPath && isSecretName(key.replaceAll(/[.-]|(?<=[a-z\d])(?=[A-Z])/g, "_"));
  return isSecret ? [text.replace(/^(bearer|basic) /i, ""), ...embedded] : embedded;
}
