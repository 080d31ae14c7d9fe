import type { Validation } from "../file/driver.js";

/** Parsed back from files on disk, so the text must not change. */
const DISABLED = "# needs nginx 1.21.4: ";
const DIRECTIVE = /^([ \t]*)((?:proxy_half_close on|ssl_alpn [^;\n]+);.*)$/gm;

/**
 * Comments out `proxy_half_close` and `ssl_alpn` once this host's nginx has rejected either. The renderer cannot know
 * each host's version, and several long-term distributions ship nginx 1.18 or 1.20.
 */
export class HalfClose {
  #isSupported = true;
  #isInFile = false;

  /** Whether the last file had the directive although nginx does not support it, so that another attempt can succeed. */
  get needsRetry(): boolean {
    return this.#isInFile && !this.#isSupported;
  }

  forHost(text: string): string {
    this.#isInFile = this.#isSupported;
    return this.#isSupported ? text : text.replaceAll(DIRECTIVE, `$1${DISABLED}$2`);
  }

  asRendered(text: string): string {
    return text.replaceAll(DISABLED, "");
  }

  learnFrom(validation: Validation): void {
    if (
      validation.kind === "invalid" &&
      /unknown directive "(proxy_half_close|ssl_alpn)"/.test(validation.problem)
    )
      this.#isSupported = false;
  }
}
