import { formatRoughDuration } from "../../../../common/text/duration.js";
import { describeCertificate, validityAt } from "../../../../common/tls/certificate.js";
import type { Certificate } from "../../../../common/tls/certificate.js";
import { isRenewalDue } from "../../../../common/tls/renewal.js";
import { RENEW_COMMAND, renewalAdvice } from "../../../../common/tls/problems.js";
import { needsOperator } from "../../../../common/tls/material.js";
import type { ObservedProblem } from "../../../members/health/tier-health.js";
import { renewalNote } from "../../../state/tier/conditions.js";
import type { ControlContext, Problem } from "../../context.js";

/** This coordinator's certificate and CA file, judged by its own clock. */
export function ownCertificateProblems({ tls, coordinatorId }: ControlContext): ObservedProblem[] {
  if (tls === null || tls === undefined) return [];
  const { own, authorities, renewal } = tls.material;
  const wallMs = tls.wallMs();
  const subject = `coordinator ${coordinatorId}`;
  const now = new Date(wallMs).toISOString();
  const certificates = [own, ...authorities];
  // A wrong clock affects all certificates, so report one problem. A renewed one would start even later.
  const early = certificates.find((certificate) => validityAt(certificate, wallMs) === "notYetValid");
  if (early !== undefined) {
    const start = new Date(early.notBeforeMs).toISOString();
    const message = `Its clock is probably behind: it shows ${now}, and the certificate of ${describeCertificate(early)} is valid only from ${start}`;
    const hint = "Correct the clock (NTP) on its host, or on the host that issued the certificate";
    return [{ severity: "error", subject, message, hint }];
  }
  return certificates
    .filter((each) => (each === own ? needsOperator(tls.material, wallMs) : isRenewalDue(each, wallMs)))
    .map((certificate) => {
      const problem = certificate === own ? renewal?.problem : null;
      const { severity, message } = expiry(
        describeCertificate(certificate),
        certificate.notAfterMs,
        wallMs,
        problem,
      );
      const hint = certificate.isAuthority ? authorityHint(authorities) : renewalHint(problem, tls);
      if (severity === "warning") return { severity, subject, message, hint };
      // A clock that runs ahead has the same symptom.
      return {
        severity,
        subject,
        message: `${message}; the coordinator's clock shows ${now}`,
        hint: `If that time is wrong, correct the clock (NTP) on its host. Otherwise: ${hint}`,
      };
    });
}

/** The certificates of agents and other coordinators, from the replicated state. */
export function peerCertificateProblems({
  replica,
  coordinatorId,
  clock,
  tls,
  tier,
}: ControlContext): Problem[] {
  const { conditions, joinedAgents } = replica.state;
  const members = tier.members();
  return [...conditions.values()].flatMap((condition): Problem[] => {
    if (condition.kind !== "ending") return [];
    const { agent, coordinator, certificate, endsAtMs, renewalProblem } = condition;
    if (agent === undefined && (coordinator === "" || coordinator === coordinatorId)) return [];
    // The coordinator's own report is newer, and is judged by its own clock.
    const { observed = [] } = members.find(({ id }) => id === coordinator) ?? {};
    if (observed.some(({ message }) => message.includes(`certificate of ${certificate}`))) return [];
    return [
      {
        ...expiry(certificate, endsAtMs, (tls ?? clock).wallMs(), renewalProblem),
        subject: agent === undefined ? `coordinator ${coordinator}` : `agent ${agent}`,
        hint:
          agent !== undefined && joinedAgents.get(agent)?.some((joined) => joined.endsAtMs === endsAtMs)
            ? `The agent's log shows why the renewal failed. If it shows no failure, the clock of its host may be behind. Fix that, and restart the agent. If the certificate has expired, join again with the command that this prints: duckctl agents add ${agent}`
            : renewalHint(renewalProblem, tls),
      },
    ];
  });
}

function renewalHint(problem: string | null | undefined, tls: ControlContext["tls"]): string {
  if (problem) return "Fix the cause on that host; the coordinator retries every few seconds";
  const advice = tls ? renewalAdvice("cert", tls.material.authorities) : RENEW_COMMAND;
  return advice === RENEW_COMMAND
    ? `${advice}, on the host that has the CA key. Then copy the new files to the host that uses them`
    : advice;
}

function authorityHint(authorities: readonly Certificate[]): string {
  const advice = renewalAdvice("ca", authorities);
  return advice.startsWith(RENEW_COMMAND)
    ? `${advice}, once, on the host that has the CA key. Then copy ca.crt to the other hosts`
    : advice;
}

function expiry(
  owner: string,
  endsAtMs: number,
  wallMs: number,
  problem: string | null | undefined,
): Pick<Problem, "severity"> & { readonly message: string } {
  const span = formatRoughDuration(Math.abs(endsAtMs - wallMs));
  return endsAtMs <= wallMs
    ? { severity: "error", message: `The certificate of ${owner} expired ${span} ago${renewalNote(problem)}` }
    : {
        severity: "warning",
        message: `The certificate of ${owner} expires in ${span}${renewalNote(problem)}`,
      };
}
