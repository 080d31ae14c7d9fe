import { styleText } from "node:util";

import type { CliIo } from "../io.js";

type Style = Parameters<typeof styleText>[0];

const STYLES: Readonly<Record<string, Style>> = {
  healthy: "green",
  connected: "green",
  converged: "green",
  succeeded: "green",
  passed: "green",
  ok: "green",
  answers: "green",
  degraded: "yellow",
  unknown: "yellow",
  pending: "yellow",
  started: "yellow",
  inconclusive: "yellow",
  drifted: "yellow",
  behind: "yellow",
  warning: "yellow",
  down: "red",
  lost: "red",
  missing: "red",
  "disk-full": "red",
  "etcd-away": "red",
  "disk-slow": "red",
  "cannot-commit": "red",
  failed: "red",
  unreachable: "red",
  error: "red",
  settling: "yellow",
};

/** States that people read under another name than the one in JSON. */
const LABELS: Readonly<Record<string, string>> = {
  converged: "in sync",
  answers: "healthy",
  missing: "unreachable",
  "etcd-away": "etcd-unreachable",
  lost: "disconnected",
  "under way": "in progress",
  undone: "aborted",
  settling: "recovering",
  over: "resolved",
};

export function stateLabel(word: string): string {
  return LABELS[word] ?? word;
}

/** A state's label in its colour; the word stays, so colour is never the only sign. */
export function paintState(word: string, io: Pick<CliIo, "hasColours">): string {
  const style = STYLES[word];
  return style === undefined ? stateLabel(word) : paint(stateLabel(word), style, io);
}

export function paint(text: string, style: Style, io: Pick<CliIo, "hasColours">): string {
  return io.hasColours ? styleText(style, text, { validateStream: false }) : text;
}
