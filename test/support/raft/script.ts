import assert from "node:assert/strict";
import type { MembershipChange } from "../../../coordinator/log/raft/membership/membership.js";
import type { RaftMessage, MessageOf } from "../../../coordinator/log/raft/message.js";
import {
  describeMemberEvent,
  describeMember,
  describeMembers,
  describeMessage,
  describePeers,
} from "./describe.js";
import { SteppedTier } from "./tier.js";
import type { SteppedTierOptions } from "./tier.js";

/*
 * Runs the Raft test scripts. A line that starts with "> " is a command. The lines after it, up to an empty line, are
 * its output: what happened, and the new state of each member that changed. All other lines are commentary. See the
 * scripts for the commands.
 */

/** Runs a script and returns its text with the expected output replaced by the actual output. */
export function runScript(text: string): string {
  const runner = new ScriptRunner();
  const lines: string[] = [];
  let isOutput = false;
  for (const line of text.split("\n")) {
    if (line.startsWith("> ")) {
      lines.push(line, ...runner.run(line.slice(2)));
      isOutput = true;
    } else if (!isOutput || line.trim() === "") {
      lines.push(line);
      isOutput = false;
    }
  }
  return lines.join("\n");
}

class ScriptRunner {
  #tier: SteppedTier | null = null;
  /** The last printed state of each member. */
  readonly #printed = new Map<string, string>();
  #requests = 0;

  run(command: string): readonly string[] {
    const words = command.trim().split(/\s+/);
    const [verb = "", ...rest] = words;
    const output = this.#execute(verb, rest);
    return [...output, ...this.#changes()];
  }

  get tier(): SteppedTier {
    assert(this.#tier !== null, 'A script begins with "tier"');
    return this.#tier;
  }

  #execute(verb: string, words: readonly string[]): readonly string[] {
    const [id = "", second = "", third = ""] = words;
    switch (verb) {
      case "tier":
        this.#setUp(words);
        return [];
      case "start":
        this.tier.start(id);
        return [];
      case "tick":
        this.tier.tick(id === "all" ? this.#ids : [id], Number(second || 1));
        return [];
      case "pass":
        this.tier.pass(Number(id));
        return [];
      case "campaign":
        this.tier.at(id, (core) => core.campaign());
        return [];
      case "propose": {
        const result = this.tier.propose(id, ...words.slice(1));
        return result.isAccepted ? [] : [`refused: ${result.reason}`];
      }
      case "forward":
        this.tier.at(id, (core) => core.forward(this.#request(id), new TextEncoder().encode(second)));
        return [];
      case "read":
        this.tier.at(id, (core) => core.readIndex(this.#request(id)));
        return [];
      case "change": {
        const result = this.tier.at(id, (core) => core.proposeMembership(toChange(second, third)));
        return [
          result.isAccepted ? `members: ${describeMembers(result.membership)}` : `refused: ${result.reason}`,
        ];
      }
      case "transfer": {
        const result = this.tier.at(id, (core) => core.transferLeadership(second || undefined));
        return [result.isAccepted ? `to ${result.to}` : `refused: ${result.reason}`];
      }
      case "snapshot":
        this.tier.member(id).snapshot(Number(second || 0));
        return [];
      case "deliver":
        return this.tier.deliver(toFilter(words)).map(describeMessage);
      case "settle":
        this.tier.settle();
        return [];
      case "drop":
        return this.tier.drop(toFilter(words)).map((message) => `lost: ${describeMessage(message)}`);
      case "reverse":
        this.tier.reverse();
        return [];
      case "queue":
        return this.tier.queue.map(describeMessage);
      case "unreachable":
        this.tier.at(id, (core) => core.reportUnreachable(second));
        return [];
      case "disconnected":
        this.tier.at(id, (core) => core.reportDisconnected(second));
        return [];
      case "cut":
        this.tier.cut(id, second);
        return [];
      case "isolate":
        this.tier.isolate(id);
        return [];
      case "heal":
        this.tier.heal();
        return [];
      case "disk":
        this.#setDisk(id, second);
        return [];
      case "crash":
        this.tier.crash(id);
        return [];
      case "restart":
        this.tier.restart(id);
        return [];
      case "late":
        this.tier.give({ from: id, to: second, ...toVote(words.slice(2)) });
        return [];
      case "given":
        this.tier.given(id, Number(second.replace("term=", "")), words.slice(3).map(toTerm));
        return [];
      case "wipe":
        this.tier.member(id).wipe(this.tier.founders);
        return [];
      case "peers":
        return describePeers(this.tier.member(id));
      case "members":
        return [describeMembers(this.tier.core(id).membership)];
      default:
        throw new Error(`A script knows no command "${verb}"`);
    }
  }

  /** Handles `tier a b c learners d leader=a maxAppendBytes=100`. The initial election is not printed. */
  #setUp(words: readonly string[]): void {
    const { leader, ...options } = toOptions(words);
    this.#tier = new SteppedTier(options);
    this.#printed.clear();
    if (leader === null) return;
    this.#tier.elect(leader);
    for (const member of this.#tier.members) member.takeHappenings();
  }

  get #ids(): readonly string[] {
    return this.tier.members.map((member) => member.id);
  }

  #request(id: string): { client: string; sequence: number } {
    return { client: id, sequence: ++this.#requests };
  }

  #setDisk(id: string, state: string): void {
    const member = this.tier.member(id);
    member.isDiskSlow = state === "slow";
    if (state !== "slow") member.persist();
  }

  #changes(): readonly string[] {
    return this.tier.members.flatMap((member) => {
      const events = member.takeHappenings().map((event) => describeMemberEvent(member.id, event));
      const state = describeMember(member);
      const isNew = this.#printed.get(member.id) !== state;
      this.#printed.set(member.id, state);
      return [...events.filter((line) => line !== null), ...(isNew ? [state] : [])];
    });
  }
}

function toOptions(words: readonly string[]): SteppedTierOptions & { readonly leader: string | null } {
  const config: Record<string, number> = {};
  const ids: string[] = [];
  let leader: string | null = null;
  for (const word of words) {
    const [name = "", value] = word.split("=");
    if (value === undefined) ids.push(name);
    else if (name === "leader") leader = value;
    else config[name] = Number(value);
  }
  const split = ids.includes("learners") ? ids.indexOf("learners") : ids.length;
  return { voters: ids.slice(0, split), learners: ids.slice(split + 1), config, leader };
}

/** Returns the term of an `index/term` position. The index is ignored, because positions are listed in order. */
function toTerm(position: string): number {
  return Number(position.split("/")[1]);
}

/** Parses a delayed vote request: `vote term=2 last=1/1`. */
function toVote(words: readonly string[]): Pick<MessageOf<"vote">, "kind" | "term" | "last" | "isTransfer"> {
  const [kind, term, last] = words;
  assert(kind === "vote", "Only votes are ever late");
  const [index = 0, lastTerm = 0] = (last ?? "").replace("last=", "").split("/").map(Number);
  const position = { index, term: lastTerm };
  return { kind, term: Number(term?.replace("term=", "")), last: position, isTransfer: false };
}

/** Builds a message filter. Every word must match: a member, a direction such as `a→b`, or a message kind. */
function toFilter(words: readonly string[]): (message: RaftMessage) => boolean {
  return ({ from, to, kind }) =>
    words.every((word) => [kind, from, to, `${from}→${to}`, `→${to}`, `${from}→`].includes(word));
}

function toChange(kind: string, id: string): MembershipChange {
  switch (kind) {
    case "add":
    case "move":
      return { kind, id, address: `${id}.example:7100` };
    case "promote":
    case "demote":
    case "remove":
      return { kind, id };
    default:
      throw new Error(`A script knows no membership change "${kind}"`);
  }
}
