/** Runs a passing property and prints its inputs, then runs one that fails for about half of all numbers. */
import { fc, runs } from "./properties.js";

const seen: number[] = [];
fc.assert(
  fc.property(fc.nat(), (value) => void seen.push(value)),
  runs(15),
);
process.stdout.write(seen.join(" "));
fc.assert(fc.property(fc.nat(), (value) => value < 1_000_000_000));
