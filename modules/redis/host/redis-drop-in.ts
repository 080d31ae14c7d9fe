/** The systemd drop-in that starts a Redis server fenced, and switches over before it stops. */
import { mkdir, rm } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { mainPidOf } from "../../../common/daemon/systemd/installed-service.js";
import { systemctl, unitArgument, unitCommandOf } from "../../../common/daemon/systemd/run-with-systemd.js";
import { ClusterduckError } from "../../../common/errors.js";
import { readProcFile } from "../../../common/system/read-or-empty.js";
import { readPem, replaceFile } from "../../../common/tls/files.js";
import type { HostChange } from "../../../agent/module.js";

/** The package's removal scripts find drop-ins by this name. */
const FILE_NAME = "clusterduck.conf";
const FENCED = "--replicaof 127.0.0.1 0";

/** The systemd service whose main process this is. Null if there is none. */
export function serviceOf(pid: number): string | null {
  const unit = /\/([^/\n]+\.service)$/m.exec(readProcFile(`${pid}/cgroup`))?.[1];
  return unit !== undefined && mainPidOf(unit) === pid ? unit : null;
}

/** Null if the unit already does both. @throws ClusterduckError CONFLICT if a drop-in cannot take effect. */
export async function planDropIn(unit: string, configFile: string): Promise<HostChange | null> {
  const path = `/etc/systemd/system/${unit}.d/${FILE_NAME}`;
  const preStop = `${unitCommandOf("duck-agent")} pre-stop --pid \${MAINPID} -c ${unitArgument(configFile)}`;
  const text = dropInText(await systemctl(["cat", unit]), preStop);
  if (text === null) return null;
  if ((await readPem(path)) !== null)
    throw new ClusterduckError(
      "CONFLICT",
      `${path} exists, but ${unit} does not start fenced or run pre-stop`,
      {
        hint: `Remove the file, run systemctl daemon-reload, and repeat this command`,
      },
    );
  return {
    lines: [
      `${path} (new): Redis starts fenced, and switches over before it stops`,
      ...text.trim().split("\n"),
    ],
    apply: async ({ onFailure }) => {
      await mkdir(dirname(path), { recursive: true, mode: 0o755 });
      onFailure(async () => {
        await rm(path, { force: true });
        await systemctl(["daemon-reload"]);
      });
      await replaceFile(path, text, 0o644);
      await systemctl(["daemon-reload"]);
    },
  };
}

/**
 * Derives the drop-in from the unit's own start command. Null if none is needed.
 * @param unitText The output of `systemctl cat`: the unit and its drop-ins, each below a comment with its path.
 */
export function dropInText(unitText: string, preStop: string): string | null {
  const last = { ExecStart: { value: "", file: "" }, ExecStop: { value: "", file: "" } };
  let file = "";
  for (const line of unitText.replaceAll("\\\n", " ").split("\n")) {
    file = /^# (\/\S+\.(?:service|conf))$/.exec(line)?.[1] ?? file;
    const [key = "", ...value] = line.split("=");
    const name = key.trim();
    if (name === "ExecStart" || name === "ExecStop") last[name] = { value: value.join("=").trim(), file };
  }
  const isFenced = last.ExecStart.value.includes(FENCED);
  const hasPreStop = last.ExecStop.value.includes(" pre-stop");
  if (isFenced && hasPreStop) return null;
  // systemd applies drop-ins in the order of their names.
  const later = [...(isFenced ? [] : [last.ExecStart]), last.ExecStop].find(
    (each) => each.file.endsWith(".conf") && basename(each.file) > FILE_NAME,
  );
  if (later !== undefined)
    throw new ClusterduckError(
      "CONFLICT",
      `${later.file} would override the drop-in that clusterduck installs`,
      {
        hint: `Rename it to 10-${basename(later.file)}, run systemctl daemon-reload, and repeat this command`,
      },
    );
  return [
    "[Unit]",
    "Wants=duck-agent.service",
    "After=duck-agent.service duck-coordinator.service",
    "[Service]",
    ...(isFenced ? [] : ["ExecStart=", `ExecStart=${last.ExecStart.value} ${FENCED}`]),
    ...(last.ExecStop.value === ""
      ? []
      : [`# Replaces ExecStop=${last.ExecStop.value}. systemd then stops Redis with SIGTERM.`]),
    "ExecStop=",
    `ExecStop=-+${preStop}`,
    "",
  ].join("\n");
}
