import { useMemo } from "preact/hooks";

import { Card } from "../../components/card.js";
import { CliCommand } from "../../components/cli-command.js";
import { CopyButton, Diff, NumberedText } from "../../components/code.js";
import { SelectFilter } from "../../components/filters.js";
import type { ConfigDiffJson, ConfigJson } from "../../live/model.js";
import { apiPath, useApi } from "../../live/use-api.js";
import { queryParameter } from "../../router.js";
import { changeLines } from "../../text/diff-lines.js";

type ChangesProps = {
  readonly revision: number;
  /** The whole history, newest first. */
  readonly revisions: readonly number[];
};

/** The changes that lead to a revision from the one that `?from=` selects. Default: the one before it. */
export function ChangesCard({ revision, revisions }: ChangesProps) {
  const chosen = queryParameter("from");
  const from = revisions.find((each) => (chosen === "" ? each < revision : String(each) === chosen));
  const { data, problem } = useApi<ConfigDiffJson>(
    from === undefined ? null : apiPath("config/diff", { from, to: revision }),
  );
  const isLoaded = data !== null && data.from === from;
  const lines = useMemo(() => changeLines(data?.changes ?? []), [data]);
  const others = revisions.filter((each) => each !== revision);
  const options = others.map((each) => [String(each), `Compare with revision ${each}`] as const);
  const aside = others.length > 0 && (
    <SelectFilter
      parameter="from"
      label="Revision to compare with"
      options={[["", "Compare with the previous revision"], ...options]}
    />
  );
  if (from === undefined) {
    return (
      <Card title="Changes" aside={aside}>
        <p class="empty">The history has no {chosen === "" ? "earlier revision" : `revision ${chosen}`}.</p>
      </Card>
    );
  }
  return (
    <Card title={`Changes from revision ${from} to ${revision}`} aside={aside} problem={problem}>
      {isLoaded && lines.length > 0 ? (
        <Diff label="Changed settings" lines={lines} />
      ) : (
        problem === "" && <p class="empty">{isLoaded ? "The settings are the same." : "Loading …"}</p>
      )}
      <CliCommand text={`duckctl config diff --from ${from} --to ${revision}`} />
    </Card>
  );
}

/** The YAML of a revision. The coordinator masks its secrets for every role. */
export function TextCard({ revision }: { readonly revision: number }) {
  const { data, problem } = useApi<ConfigJson>(apiPath("config", { revision }));
  const aside = data !== null && (
    <>
      <span class="quiet">Secrets masked</span>
      <CopyButton text={data.yaml} />
    </>
  );
  return (
    <Card title={`Text of revision ${revision}`} aside={aside} problem={problem} isLoading={data === null}>
      {data !== null && <NumberedText label={`YAML of revision ${revision}`} text={data.yaml} />}
      <CliCommand text={`duckctl config show --at ${revision}`} />
    </Card>
  );
}
