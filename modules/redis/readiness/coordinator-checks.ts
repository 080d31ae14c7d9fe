/** The readiness check of the coordinators: any of them can become the leader, with its own files and network. */
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { isUnimplemented } from "../../../common/grpc/status.js";
import type { MemberHealth } from "../../../coordinator/members/health/tier-health.js";
import type { HostProbe, ServerProbe } from "./host-probe.js";
import { AFFECTED, advice, blocker, checkEach, passed, warning } from "./item.js";
import type { CheckFinding, ReadinessItem } from "./item.js";

export interface CoordinatorProber {
  /** All coordinators, this one first. */
  members(): readonly (Pick<MemberHealth, "id" | "state"> & {
    readonly networkIdentity?: string | undefined;
  })[];
  probe(id: string, cluster: string, signal: AbortSignal): Promise<HostProbe>;
}

type Probed = HostProbe & { readonly id: string };

/** What each coordinator that responds finds when it connects to the cluster's servers. */
export async function askCoordinators(
  coordinators: CoordinatorProber,
  cluster: string,
  signal: AbortSignal,
): Promise<readonly Probed[]> {
  const asked = coordinators
    .members()
    .filter(({ state }) => state !== "missing")
    .map(async ({ id }) => ({ ...(await coordinators.probe(id, cluster, signal)), id }));
  return (await Promise.allSettled(asked)).flatMap((each) => (each.status === "fulfilled" ? each.value : []));
}

export async function checkCoordinators(
  cluster: string,
  { backups }: Pick<FailoverPolicy, "backups">,
  { coordinators, signal }: { readonly coordinators: CoordinatorProber; readonly signal: AbortSignal },
): Promise<readonly ReadinessItem[]> {
  const round = async (): Promise<ReadinessItem[]> => {
    const results = await Promise.all(
      coordinators.members().map(async ({ id, state }) => {
        if (state === "missing")
          return unchecked(id, "it is unavailable", `Start ${id}, or restore the connection to it`);
        try {
          return { ...(await coordinators.probe(id, cluster, signal)), id };
        } catch (thrown) {
          const { cause } = thrown as Error;
          const isOlder = cause instanceof ClusterduckError && isUnimplemented(cause);
          return isOlder
            ? unchecked(id, "it runs an older version", `Upgrade ${id} to the version of the leader`, warning)
            : unchecked(id, messageOf(thrown), `Check the log of ${id}, and restart it if it hangs`);
        }
      }),
    );
    const probed = results.filter((result) => "servers" in result);
    return [
      ...probed.flatMap(({ id, servers }) =>
        checkEach("coordinators", servers, "", (server) => checkAccess(id, server, probed)),
      ),
      ...(backups === 0 ? [] : probed.flatMap(checkBackupFolder)),
      ...results.filter((result) => "check" in result),
    ].filter(({ result }) => result !== "ok");
  };
  const first = await round();
  // A server that stops, restarts or closes its clients during a round looks different to each coordinator.
  const items = first.some(({ result }) => result === "failed") ? await round() : first;
  return items.length > 0
    ? items
    : [passed("coordinators", "Every coordinator has the same access to the nodes")];
}

function checkAccess(id: string, server: ServerProbe, all: readonly Probed[]): CheckFinding | [] {
  const { addr, runId, failure, error } = server;
  const prefix = `Coordinator ${id} could not fail over as the leader`;
  if (failure === "files")
    return blocker(
      `${prefix}: it cannot load the files of the health check. ${error}`,
      `Copy the password and TLS files to the host of ${id}, and let the coordinator's user read them`,
    );
  const [reference] = all.flatMap((other) =>
    other.servers
      .filter((each) => each.addr === addr && each.failure === "")
      .map((each) => ({ ...each, id: other.id })),
  );
  // The `connection` check reports a server that no coordinator can use.
  if (reference === undefined) return [];
  if (failure === "login")
    return blocker(
      `${prefix}: its password is rejected by ${AFFECTED} (${error})`,
      `Copy the health check's password_file from ${reference.id} to ${id}`,
    );
  if (failure !== "")
    return blocker(
      `${prefix}: it cannot connect to ${AFFECTED} (${error}), although ${reference.id} can`,
      `On the host of ${id}, check name resolution, routes, firewalls, TLS files and NODE_EXTRA_CA_CERTS`,
    );
  if (runId === reference.runId) return [];
  return blocker(
    `Coordinators ${reference.id} and ${id} reach different Redis servers at ${AFFECTED}`,
    "Use node addresses that resolve to the same server on every host",
  );
}

function checkBackupFolder({ id, backupError }: Probed): ReadinessItem[] {
  if (backupError === "") return [];
  const finding = warning(
    `Coordinator ${id} could not back up a node whose agent is unavailable: ${backupError}`,
    `Make that path on the host of ${id} a folder that the coordinator's user can write to`,
  );
  return [{ ...finding, check: "coordinators", nodes: [] }];
}

/** Only advice by default, because status reports an unavailable coordinator already. */
function unchecked(id: string, reason: string, remedy: string, report = advice): ReadinessItem {
  const message = `Cannot verify that coordinator ${id} could fail over as the leader: ${reason}`;
  const hint = `${remedy}. For its state: duckctl coordinators list`;
  return { ...report(message, hint), check: "coordinators", nodes: [] };
}
