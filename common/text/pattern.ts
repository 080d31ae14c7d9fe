import { RE2JS } from "re2js";
import { messageOf } from "../errors.js";

/** Only this much of a text is searched. With the size limit below, a search takes under a second. */
export const SEARCHED_CHARACTERS = 64 * 1024;
/** The size limit in RE2 instructions, one per literal character. Search time is size times text length. */
const MAX_PROGRAM_SIZE = 250;
/** The length limit in characters. Checked before compiling, which takes seconds for a megabyte. */
const MAX_SOURCE_LENGTH = 16 * 1024;

/**
 * A regular expression for untrusted text. RE2 matches in linear time, whereas JavaScript's engine backtracks:
 * `.*(ready|ok).*` on 1 MiB of `a` would block the process for hours.
 */
export class Pattern {
  readonly source: string;
  readonly #compiled: RE2JS;

  /** @throws Error for an invalid or too complex pattern. */
  constructor(source: string) {
    this.source = source;
    if (source.length > MAX_SOURCE_LENGTH)
      throw new Error(`is longer than ${MAX_SOURCE_LENGTH} characters: use a shorter pattern`);
    this.#compiled = compile(source);
    if (this.#compiled.programSize() > MAX_PROGRAM_SIZE) {
      throw new Error(
        `is too complex: use a shorter pattern, or smaller counts in {}, such as .* instead of .{0,1000}`,
      );
    }
  }

  test(text: string): boolean {
    return this.#compiled.test(text.slice(0, SEARCHED_CHARACTERS));
  }

  /** The end offset of the first match, or -1. */
  matchEnd(text: string): number {
    // `test` is several times faster, and usually there is no match yet.
    if (!this.test(text)) return -1;
    const matcher = this.#compiled.matcher(text.slice(0, SEARCHED_CHARACTERS));
    return matcher.find() ? matcher.end() : -1;
  }
}

function compile(source: string): RE2JS {
  try {
    return RE2JS.compile(source);
  } catch (thrown) {
    const problem = messageOf(thrown).replace("error parsing regexp: ", "");
    throw new Error(
      `is not a valid RE2 regular expression (${problem}): omit surrounding slashes, avoid lookaround such as (?=a) and backreferences such as \\1, and write \\x{41} instead of \\u0041`,
      { cause: thrown },
    );
  }
}
