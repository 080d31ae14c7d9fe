/** Helpers for the scripted scenarios: a Raft group that the test steps manually, and storage on a simulated disk. */
import { systemClock } from "../../../../common/async/clock.js";
import { silentLogger } from "../../../../common/logging/logger.js";
import { LogStorage } from "../../../../coordinator/log/storage/log-storage.js";
import type { RaftEntry, Position } from "../../../../coordinator/log/raft/entry.js";
import type { RaftMessage, MessageBody } from "../../../../coordinator/log/raft/message.js";
import { SteppedTier } from "../../../support/raft/tier.js";
import type { SteppedTierOptions } from "../../../support/raft/tier.js";
import type { SimulatedDisk } from "../../../support/simulated-disk.js";

/** A group, by default of three voters, in which "a" is the leader of term 1 and its first entry is replicated. */
export function tierWithLeader(
  config: SteppedTierOptions["config"] = {},
  voters: readonly string[] = ["a", "b", "c"],
): SteppedTier {
  const tier = new SteppedTier({ voters, config });
  tier.elect("a");
  tier.pass(2);
  discardEvents(tier);
  return tier;
}

/** Discards the events that the members have recorded so far. */
export function discardEvents(tier: SteppedTier): void {
  for (const member of tier.members) member.takeHappenings();
}

export function leaderIds(tier: SteppedTier): readonly string[] {
  return tier.members.filter(({ core }) => core?.role === "leader").map(({ id }) => id);
}

export function messageKinds(messages: readonly RaftMessage[]): readonly string[] {
  return messages.map((message) => message.kind);
}

/** Ticks until a leader is elected, and returns its id. Returns null after `ticks` ticks. */
export function awaitLeader(
  tier: SteppedTier,
  ticks: number,
  isWanted: (id: string) => boolean = () => true,
): string | null {
  for (let tick = 0; tick < ticks; tick++) {
    const leader = leaderIds(tier).find(isWanted);
    if (leader !== undefined) return leader;
    tier.pass(1);
  }
  return null;
}

/** The payloads of the commands that a member has applied since its events were last taken. */
export function takeAppliedCommands(tier: SteppedTier, id: string): readonly string[] {
  return tier
    .member(id)
    .takeHappenings()
    .flatMap((each) => (each.kind === "applied" && each.entry.kind === "command" ? [text(each.entry)] : []));
}

export function commandEntry(index: number, term: number, content = `${index}/${term}`): RaftEntry {
  return { index, term, kind: "command", payload: new TextEncoder().encode(content) };
}

export function at(index: number, term: number): Position {
  return { index, term };
}

/** Builds a message. */
export function from(sender: string, to: string, term: number, body: MessageBody): RaftMessage {
  return { from: sender, to, term, ...body };
}

export function openStorage(disk: SimulatedDisk, memberId = "c1"): Promise<LogStorage> {
  return LogStorage.open({
    directory: "/log",
    memberId,
    clusterId: "",
    disk: disk.attach(),
    clock: systemClock,
    logger: silentLogger,
    segmentBytes: 16 * 1024,
    reserveBytes: 0,
  });
}

function text(entry: RaftEntry): string {
  return new TextDecoder().decode(entry.payload);
}
