import { tryOr } from "../../../common/errors.js";

/** A shorter secret is found only as a whole word. */
export const INFIX_LENGTH_MIN = 8;
const HASH_BITS = 16;
const WORD_CHARACTER = /[A-Za-z\d]/;

/**
 * Finds secrets of at least 4 characters in a text. Every node can have its own, and a regular expression with that
 * many alternatives blocks the event loop while it compiles.
 */
export class SecretFinder {
  readonly #forms = new Set<string>();
  /** The lengths of the forms, longest first, by `prefixHash`. */
  readonly #lengths = Array.from<number[] | undefined>({ length: 2 ** HASH_BITS });

  add(form: string): void {
    this.#forms.add(form);
    const hash = prefixHash(form, 0);
    const lengths = this.#lengths[hash] ?? [];
    if (!lengths.includes(form.length)) this.#lengths[hash] = [...lengths, form.length].sort((a, b) => b - a);
  }

  replace(text: string, replacementOf: (found: string) => string): string {
    let result = "";
    let copiedUpTo = 0;
    for (let at = 0; at + 4 <= text.length; at++) {
      const lengths = this.#lengths[prefixHash(text, at)];
      const found = lengths === undefined ? undefined : this.#formAt(text, at, lengths);
      if (found === undefined) continue;
      result += text.slice(copiedUpTo, at) + replacementOf(found);
      copiedUpTo = at + found.length;
      at = copiedUpTo - 1;
    }
    return result + text.slice(copiedUpTo);
  }

  #formAt(text: string, at: number, lengths: readonly number[]): string | undefined {
    const isDelimited = ({ length }: string): boolean =>
      length >= INFIX_LENGTH_MIN || !WORD_CHARACTER.test(text.charAt(at - 1) + text.charAt(at + length));
    return lengths
      .map((length) => text.slice(at, at + length))
      .find((each) => this.#forms.has(each) && isDelimited(each));
  }
}

/** Hashes the 4 characters from `at` on. */
function prefixHash(text: string, at: number): number {
  let hash = 0;
  for (let offset = 0; offset < 4; offset++)
    hash = Math.imul(hash + text.charCodeAt(at + offset), 0x9e3779b1);
  return hash >>> (32 - HASH_BITS);
}

/** How a secret appears in JSON, URLs and Base64, and in an error that quotes one word of it. */
export function formsOf(secret: string): readonly string[] {
  return [
    secret,
    JSON.stringify(secret).slice(1, -1),
    tryOr(() => encodeURIComponent(secret), secret),
    Buffer.from(secret).toString("base64"),
    ...secret.split(/[\s"'\\]/).filter(({ length }) => length >= INFIX_LENGTH_MIN),
  ];
}
