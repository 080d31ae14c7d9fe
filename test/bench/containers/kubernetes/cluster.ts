/** Prepares the lab's Kubernetes for an installation, and saves its logs. */
import { cpSync, existsSync, linkSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { inLab, lab, labFolder } from "../lab.js";
import { NODES, kubectl } from "./api.js";

/** A volume is used only once, so this must cover every claim of a whole run. */
const VOLUME_COUNT = 30;
/** Claims may grow, up to the capacity that every volume has from the start. */
const STORAGE_CLASS = {
  apiVersion: "storage.k8s.io/v1",
  kind: "StorageClass",
  metadata: { name: "lab", annotations: { "storageclass.kubernetes.io/is-default-class": "true" } },
  provisioner: "kubernetes.io/no-provisioner",
  allowVolumeExpansion: true,
};

/** Removes everything that earlier drills have left, and provides empty volumes. */
export async function resetCluster(): Promise<void> {
  await lab(["start-api"]);
  await kubectl("uncordon", ...NODES);
  await kubectl("delete", "statefulsets,jobs", "--all", "--cascade=orphan");
  await kubectl("delete", "pods", "--all", "--now");
  const kinds =
    "services,endpointslices,controllerrevisions,configmaps,secrets,pdb,networkpolicies,roles,rolebindings,serviceaccounts,pvc";
  const builtIn = ["kubernetes", "default", "kube-root-ca.crt"];
  await kubectl(
    "delete",
    kinds,
    "--ignore-not-found",
    `--field-selector=${builtIn.map((name) => `metadata.name!=${name}`).join()}`,
  );
  await kubectl("delete", "pv,storageclasses", "--all");

  const folder = join(labFolder(), "volumes");
  rmSync(folder, { recursive: true, force: true });
  const items = Array.from({ length: VOLUME_COUNT }, (_, at) => createVolume(folder, `volume-${at}`));
  await inLab(["kubectl", "create", "--validate=false", "-f", "-"], {
    input: JSON.stringify({ apiVersion: "v1", kind: "List", items: [STORAGE_CLASS, ...items] }),
  });
}

/** Every node can mount the volume, like network storage. */
function createVolume(folder: string, name: string): object {
  const path = join(folder, name);
  mkdirSync(path, { recursive: true });
  const anyNode = { matchExpressions: [{ key: "kubernetes.io/os", operator: "Exists" }] };
  return {
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name },
    spec: {
      storageClassName: STORAGE_CLASS.metadata.name,
      capacity: { storage: "100Gi" },
      accessModes: ["ReadWriteOnce"],
      local: { path },
      nodeAffinity: { required: { nodeSelectorTerms: [anyNode] } },
    },
  };
}

/** The kubelet deletes a pod's logs with the pod. Hard links keep them, including the lines that are written later. */
export function retainPodLogs(): void {
  const retained = join(labFolder(), "log/pods");
  mkdirSync(retained, { recursive: true });
  for (const node of NODES) {
    const folder = join(labFolder(), node, "log/pods");
    try {
      for (const file of readdirSync(folder, { recursive: true, encoding: "utf8" })) {
        const link = join(retained, file.replaceAll("/", "_"));
        if (file.endsWith(".log") && !existsSync(link)) linkSync(join(folder, file), link);
      }
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    }
  }
}

export function forgetPodLogs(): void {
  rmSync(join(labFolder(), "log/pods"), { recursive: true, force: true });
}

export async function saveLogs(folder: string): Promise<void> {
  retainPodLogs();
  cpSync(join(labFolder(), "log"), folder, { recursive: true });
  const objects = await kubectl("get", "pods,services,endpointslices,pvc,events", "-o", "wide").catch(String);
  writeFileSync(join(folder, "objects.txt"), objects);
}
