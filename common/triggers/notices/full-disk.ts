import type { NoticeText } from "../../display/incident-text.js";

/** A coordinator cannot write its log, and no other one is the leader. `sinceMs` identifies the alert. */
export type FullDiskReport = {
  readonly phase: "full" | "resolved";
  readonly coordinator: string;
  readonly sinceMs: number;
};

export function fullDiskText({ phase, coordinator }: FullDiskReport): NoticeText {
  if (phase === "resolved") {
    const title = `Coordinator ${coordinator} can write its log again`;
    return { title, text: `${title}.` };
  }
  const title = `Coordinator ${coordinator} has a full disk`;
  return {
    title,
    text: `${title}, and no other coordinator has taken over. Failed nodes are not reported or taken out of rotation, and no failover runs. Free space on the file system of its data_dir.`,
  };
}
