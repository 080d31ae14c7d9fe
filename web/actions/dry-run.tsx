import { useEffect, useState } from "preact/hooks";

import { apiErrorText, apiSend } from "../live/api.js";

/** The plan of a dry run, or why the coordinator refuses. It has neither while it is loading. */
export type DryRun<Plan> = { readonly plan?: Plan; readonly refusal?: string };

/** Sends a request as a dry run, and again whenever a value of `on` changes. A null body sends nothing. */
export function useDryRun<Plan>(
  path: string,
  body: object | null,
  on: readonly unknown[] = [],
): DryRun<Plan> {
  const [result, setResult] = useState<DryRun<Plan>>({});
  useEffect(() => {
    let isCurrent = true;
    setResult({});
    if (body !== null)
      apiSend<Plan>(path, { ...body, isDryRun: true }).then(
        (plan) => isCurrent && setResult({ plan }),
        (thrown: unknown) => isCurrent && setResult({ refusal: apiErrorText(thrown) }),
      );
    return () => void (isCurrent = false);
  }, [path, body === null, ...on]);
  return result;
}

export function PendingOrRefused({ dryRun: { plan, refusal } }: { readonly dryRun: DryRun<unknown> }) {
  if (refusal !== undefined) return <p role="alert">Refused: {refusal}</p>;
  return plan === undefined ? <p class="quiet">Checking what would happen …</p> : null;
}
