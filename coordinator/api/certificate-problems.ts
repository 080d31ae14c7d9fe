import { describeCertificate } from "../../common/tls/certificate.js";
import { isDue } from "../../common/tls/due.js";
import { RENEW, complaintOfTime, remaining } from "../../common/tls/words.js";
import type { ControlContext, Problem } from "./context.js";

/** Certificates that end soon, or have: whichever coordinator is asked tells of all. */
export function certificateProblems(context: ControlContext): Problem[] {
  return [...ownProblems(context), ...othersProblems(context)];
}

function ownProblems({ tls, coordinatorId }: ControlContext): Problem[] {
  if (tls === null || tls === undefined) return [];
  const { own, authorities } = tls.material;
  const wallMs = tls.wallMs();
  return [own, ...authorities].flatMap((certificate): Problem[] => {
    const subject = `coordinator ${coordinatorId}`;
    const hint = certificate.isAuthority ? `${RENEW} --authority` : RENEW;
    const complaint = complaintOfTime(certificate, wallMs);
    if (complaint !== null) {
      const message = `Nobody can trust it: ${complaint.message}`;
      return [{ severity: "error", subject, message, hint }];
    }
    if (!isDue(certificate, wallMs)) return [];
    const message = `The certificate of ${describeCertificate(certificate)} ends in ${remaining(certificate, wallMs)}`;
    return [{ severity: "warning", subject, message, hint }];
  });
}

/** Of agents and of the other coordinators, as the log has them. */
function othersProblems({ replica, coordinatorId, clock }: ControlContext): Problem[] {
  const { conditions, joinedAgents } = replica.state;
  return [...conditions.values()].flatMap((condition): Problem[] => {
    if (condition.kind !== "ending") return [];
    const { agent, coordinator, certificate, endsAtMs } = condition;
    if (agent === undefined && (coordinator === "" || coordinator === coordinatorId)) return [];
    const wallMs = clock.wallMs();
    const isOver = endsAtMs <= wallMs;
    return [
      {
        severity: isOver ? "error" : "warning",
        subject: agent === undefined ? `coordinator ${coordinator}` : `agent ${agent}`,
        message: `The certificate of ${certificate} ${isOver ? "" : "ends in "}${remaining({ notAfterMs: endsAtMs }, wallMs)}`,
        hint:
          agent !== undefined && joinedAgents.has(agent)
            ? `Its log says why it has not renewed it; after the end it joins again: duckctl agents add ${agent}`
            : RENEW,
      },
    ];
  });
}
