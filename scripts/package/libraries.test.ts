import assert from "node:assert/strict";
import { test } from "node:test";

import { debianDepends } from "./libraries.js";

const LDD = `\tlinux-vdso.so.1 (0x01)
\tlibatomic.so.1 => /lib/libatomic.so.1 (0x02)
\tlibdl.so.2 => /lib/libdl.so.2 (0x03)
\tlibstdc++.so.6 => /lib/libstdc++.so.6 (0x04)
\tlibgcc_s.so.1 => /lib/libgcc_s.so.1 (0x05)
\tlibnghttp2.so.14 => /lib/libnghttp2.so.14 (0x06)
\tlibc.so.6 => /lib/libc.so.6 (0x07)
\t/lib64/ld-linux-x86-64.so.2 (0x08)

\tVersion information:
\t/tmp/clusterduck:
\t\tlibc.so.6 (GLIBC_2.9) => /lib/libc.so.6
\t\tlibc.so.6 (GLIBC_2.28) => /lib/libc.so.6
\t\tlibc.so.6 (GLIBC_2.2.5) => /lib/libc.so.6
\t/lib/libstdc++.so.6:
\t\tlibc.so.6 (GLIBC_2.36) => /lib/libc.so.6
`;

test("the package depends on each library of the executable, and on the oldest glibc that runs it", () => {
  assert.equal(debianDepends(LDD), "libc6 (>= 2.28), libatomic1, libgcc-s1, libnghttp2-14, libstdc++6");
});

test("an executable without glibc is refused", () => {
  assert.throws(() => debianDepends("\t/lib/ld-musl-x86_64.so.1 (0x01)\n"), /linked with glibc/);
});
