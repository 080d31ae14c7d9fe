import type { OnReadOpts } from "node:net";

/**
 * One read buffer for all plaintext sockets, which is safe because each read is handled before the next one. By default
 * Node.js allocates 64 KiB per read, which makes small checks expensive to garbage-collect.
 */
const READ_BUFFER = Buffer.allocUnsafeSlow(64 * 1024);

/** The `onread` option for `net.connect`. The buffer is reused, so `onBytes` must copy what it keeps. */
export function sharedReads(onBytes: (bytes: Buffer) => void): OnReadOpts {
  return {
    buffer: READ_BUFFER,
    callback: (length) => {
      onBytes(READ_BUFFER.subarray(0, length));
      return true;
    },
  };
}
