import { isIP } from "node:net";

/** Whether the text is a DNS name or IP address, without a port, that a certificate can contain. */
export function isHostName(text: string): boolean {
  if (isIP(text) !== 0) return true;
  return (
    text.length <= 253 &&
    /^(\*\.)?[A-Za-z0-9_]([A-Za-z0-9_-]{0,62})(\.[A-Za-z0-9_][A-Za-z0-9_-]{0,62})*$/.test(text)
  );
}
