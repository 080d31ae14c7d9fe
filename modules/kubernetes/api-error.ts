/** A failure to read or update a Kubernetes object, with the step that fixes it. */
export class KubernetesError extends Error {
  readonly hint: string;
  /** The HTTP status, or 0 if the failure is not a response. */
  readonly status: number;

  constructor(message: string, hint: string, status = 0) {
    super(message);
    this.hint = hint;
    this.status = status;
  }
}

export const API_SERVER_HINT =
  "Check the API server (kubectl get --raw /readyz) and the network policies of the coordinators. The leader keeps retrying";

export function hasHttpStatus(thrown: unknown, status: number): boolean {
  return thrown instanceof KubernetesError && thrown.status === status;
}
