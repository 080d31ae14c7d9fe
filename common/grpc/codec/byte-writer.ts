/** Writes protobuf's wire types into a buffer that grows. Source: https://protobuf.dev/programming-guides/encoding/ */
export class ByteWriter {
  #buffer = Buffer.allocUnsafe(256);
  #length = 0;

  /** @param value An integer from 0 to 2^53. */
  varint(value: number): this {
    this.#reserve(8);
    this.#length = this.#putVarint(value, this.#length);
    return this;
  }

  real(value: number, bytes: 4 | 8): true {
    this.#reserve(bytes);
    if (bytes === 4) this.#buffer.writeFloatLE(value, this.#length);
    else this.#buffer.writeDoubleLE(value, this.#length);
    this.#length += bytes;
    return true;
  }

  text(value: string): true {
    const start = this.beginLength();
    // UTF-8 needs at most three bytes for a UTF-16 code unit.
    this.#reserve(3 * value.length);
    this.#length += this.#buffer.write(value, start);
    return this.endLength(start);
  }

  bytes(value: Uint8Array): true {
    this.varint(value.length).#reserve(value.length);
    this.#buffer.set(value, this.#length);
    this.#length += value.length;
    return true;
  }

  /** Begins content that is prefixed with its length. Pass the result to `endLength`. */
  beginLength(): number {
    return this.varint(0).#length;
  }

  endLength(start: number): true {
    const length = this.#length - start;
    let extraBytes = 0;
    for (let rest = length; rest >= 128; rest >>>= 7) extraBytes++;
    if (extraBytes > 0) {
      this.#reserve(extraBytes);
      this.#buffer.copyWithin(start + extraBytes, start, this.#length);
      this.#length += extraBytes;
    }
    this.#putVarint(length, start - 1);
    return true;
  }

  finish(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  #putVarint(value: number, from: number): number {
    let rest = value;
    let at = from;
    for (; rest >= 128; rest = Math.floor(rest / 128)) this.#buffer[at++] = 128 + (rest % 128);
    this.#buffer[at] = rest;
    return at + 1;
  }

  #reserve(bytes: number): void {
    if (this.#length + bytes <= this.#buffer.length) return;
    const larger = Buffer.allocUnsafe(Math.max(2 * this.#buffer.length, this.#length + bytes + 256));
    this.#buffer.copy(larger, 0, 0, this.#length);
    this.#buffer = larger;
  }
}
