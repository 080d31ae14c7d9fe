import { createHash, timingSafeEqual } from "node:crypto";

/** Compares in constant time, to prevent timing attacks. */
export function isSameSecret(left: string, right: string): boolean {
  const hashOf = (text: string): Buffer => createHash("sha256").update(text).digest();
  return timingSafeEqual(hashOf(left), hashOf(right));
}
