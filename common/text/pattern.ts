import { RE2JS } from "re2js";
import { messageOf } from "../errors.js";

/** How much of a text is looked through, characters: with the limit below a look takes a fraction of a second at worst. */
export const SEARCHED_CHARACTERS = 64 * 1024;
/** Instructions of a compiled pattern; its length for plain text. Time grows with this times the text's length. */
const MAX_PROGRAM_SIZE = 250;
/** Checked before compiling, which takes seconds for a megabyte. Characters. */
const MAX_SOURCE_LENGTH = 16 * 1024;

/**
 * A regular expression for text that others write. JavaScript's own tries every way to match: with `.*(ready|ok).*`
 * a service that answers 1 MiB of `a` would hold the process for hours. RE2 reads every character once.
 */
export class Pattern {
  readonly source: string;
  readonly #compiled: RE2JS;

  /** @throws Error that says what would work. */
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

  /** Where the first match ends; -1: there is none. */
  endIn(text: string): number {
    // The test alone is several times faster, and what is awaited is mostly not there yet.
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
