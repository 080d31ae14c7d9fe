import type { Registry } from "prom-client";
import { Gauge } from "prom-client";

export const METRIC_PREFIX = "clusterduck_";

/** Functions that register gauges, whose values are read at each scrape. */
export function gaugesIn(registry: Registry) {
  /** `fill` starts from an empty gauge, so the series of removed objects disappear. */
  const labelled = (name: string, help: string, labelNames: string[], fill: (self: Gauge) => void): void =>
    void new Gauge({
      name: `${METRIC_PREFIX}${name}`,
      help,
      labelNames,
      registers: [registry],
      collect() {
        this.reset();
        fill(this);
      },
    });
  const single = (name: string, help: string, read: () => number | boolean): void =>
    labelled(name, help, [], (self) => self.set(Number(read())));
  return { labelled, single };
}
