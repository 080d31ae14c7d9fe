import { Fragment } from "preact";
import type { ComponentChildren } from "preact";

export type Fact = readonly [name: ComponentChildren, value: ComponentChildren];

/** Names and their values. A name whose value is the empty string is left out. */
export function FactList({ facts }: { readonly facts: readonly Fact[] }) {
  return (
    <dl class="facts">
      {facts
        .filter(([, value]) => value !== "")
        .map(([name, value], position) => (
          <Fragment key={position}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </Fragment>
        ))}
    </dl>
  );
}

/** Names and their raw values. A value that is not a string is shown as JSON. */
export function ValueList({ entries }: { readonly entries: readonly (readonly [string, unknown])[] }) {
  return (
    <FactList
      facts={entries.map(([name, value]) => [
        name,
        <code key={name}>{typeof value === "string" ? value : JSON.stringify(value)}</code>,
      ])}
    />
  );
}
