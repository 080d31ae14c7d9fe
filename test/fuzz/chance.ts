import { seededRandom } from "../support/seeded-random.js";

/** Random choices that are reproducible from a seed. */
export class Chance {
  readonly #random: () => number;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
  }

  /** An integer from 0 to `end`, exclusive. */
  below(end: number): number {
    return Math.floor(this.#random() * end);
  }

  oneIn(count: number): boolean {
    return this.below(count) === 0;
  }

  /** @throws Error if `choices` is empty. */
  pick<Choice>(choices: readonly Choice[]): Choice {
    if (choices.length === 0) throw new Error("Nothing to choose from");
    return choices[this.below(choices.length)] as Choice;
  }

  /** A size up to `max`, biased towards small values, because one large input takes as long as many small ones. */
  size(max: number): number {
    return this.below(1 + Math.floor(max ** this.#random()));
  }
}
