/** An error response of the REST API (RFC 9457 problem details). */
export class ApiError extends Error {
  readonly status: number;
  readonly hint: string;

  constructor(status: number, detail: string, hint: string) {
    super(detail);
    this.status = status;
    this.hint = hint;
  }
}

/** Gets JSON from the REST API. @throws ApiError, or TypeError if the coordinator is unreachable. */
export async function apiGet<Body>(path: string): Promise<Body> {
  return parseResponse(await fetch(`/api/v1/${path}`, { headers: { accept: "application/json" } }));
}

/** Sends JSON to the REST API and returns the response. @throws like `apiGet`. */
export async function apiSend<Body>(path: string, body: object, method = "POST"): Promise<Body> {
  const headers = { "content-type": "application/json" };
  return parseResponse(await fetch(`/api/v1/${path}`, { method, headers, body: JSON.stringify(body) }));
}

async function parseResponse<Body>(response: Response): Promise<Body> {
  if (response.ok) return (await response.json()) as Body;
  const problem = (await response.json().catch(() => ({}))) as {
    detail?: string;
    title?: string;
    hint?: string;
  };
  const detail = problem.detail ?? problem.title ?? `${response.status} ${response.statusText}`;
  throw new ApiError(response.status, detail, problem.hint ?? "");
}

/** The coordinator's error message, or a generic one if it did not respond. */
export function apiErrorText(thrown: unknown): string {
  if (thrown instanceof ApiError)
    return thrown.hint === "" ? thrown.message : `${thrown.message}. Hint: ${thrown.hint}`;
  return "The coordinator is not responding. If you requested a change, check whether it was applied.";
}
