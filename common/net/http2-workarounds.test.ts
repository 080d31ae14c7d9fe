import { longTest } from "../../test/support/effort.js";
import { assertHeapIntact } from "../../test/support/test-program.js";

for (const [role, other] of [
  ["client", "server"],
  ["server", "client"],
] as const) {
  longTest(`a ${other} that sends incomplete headers and disconnects does not crash the ${role}`, () => {
    assertHeapIntact("http2-workarounds-program", role);
  });

  longTest(`a call that arrives as the ${role} closes the connection does not crash the server`, () => {
    assertHeapIntact("http2-workarounds-program", `${role}Closes`);
  });
}
