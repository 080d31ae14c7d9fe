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
  confirmed: "green",
  differs: "yellow",
  "false alarm": "red",
  missed: "red",
};

/** Display labels for states whose name in JSON is different. */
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

export function stateLabel(state: string): string {
  return LABELS[state] ?? state;
}

/** A state's label in its colour. The label is always printed, so that colour is never the only signal. */
export function paintState(state: string, io: Pick<CliIo, "hasColours">): string {
  const style = STYLES[state];
  return style === undefined ? stateLabel(state) : paint(stateLabel(state), style, io);
}

export function paint(text: string, style: Style, io: Pick<CliIo, "hasColours">): string {
  return io.hasColours ? styleText(style, text, { validateStream: false }) : text;
}
