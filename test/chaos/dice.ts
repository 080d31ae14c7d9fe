/** The random choices of a schedule. They follow from its seed. */
import { seededRandom } from "../support/seeded-random.js";

export class Dice {
  readonly #random: () => number;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
  }

  chance(probability: number): boolean {
    return this.#random() < probability;
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.between(0, items.length - 1)] as Item;
  }

  /** A whole number, with both limits included. */
  between(min: number, max: number): number {
    return min + Math.floor(this.#random() * (max - min + 1));
  }

  /** A whole number, with every order of magnitude equally likely. */
  spread(min: number, max: number): number {
    return Math.round(min * (max / min) ** this.#random());
  }
}
