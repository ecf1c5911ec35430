// Agents and initrds before 0.7.0 put some facts only into English texts. This file turns those texts into the current fields, in what
// arrives and in what an earlier release has stored. The patterns describe released programs, so they never change.
import type {
  DiskReport,
  Hardware,
  NodeProblem,
  NodeReport,
  PhaseReport,
  StorageRefusal,
  StorageReport,
} from "../../../common/contract.ts";
import { smartCheck } from "../../../common/health-checks.ts";

export function upgradePhase(report: PhaseReport): PhaseReport {
  const { phase, message = "" } = report;
  if (phase === "up" && message === "report follows") return { ...report, reportFollows: true };
  if (phase !== "waiting") return report;
  if (message.startsWith("the required mount")) return { unlimitedWait: "mount", ...report };
  return message.startsWith("the health check") ? { unlimitedWait: "check", ...report } : report;
}

export function upgradeReport(report: NodeReport): NodeReport {
  const { hardware, storage, problems } = report;
  return withBondReasons({
    ...report,
    ...(hardware && { hardware: upgradeHardware(hardware) }),
    ...(storage && { storage: upgradeStorage(storage) }),
    ...(problems && { problems: problems.map(upgradeProblem) }),
  });
}

export function upgradeHardware(hardware: Hardware): Hardware {
  return { ...hardware, disks: hardware.disks.map(withSmartState) };
}

function withSmartState(disk: DiskReport): DiskReport {
  const { smart } = disk;
  if (smart === undefined || disk.smartState !== undefined) return disk;
  if (smart === "not read: the check is disabled") return { ...disk, smartState: "disabled" };
  const result = (["passed", "failing"] as const).find((word) => smart.startsWith(word));
  return { ...disk, smartState: result ?? "unread" };
}

export function upgradeStorage(storage: StorageReport): StorageReport {
  const disks = storage.disks.map((disk) =>
    disk.content.startsWith("this node's arrays or file systems") ? { own: true, ...disk } : disk,
  );
  return { ...storage, disks, refusals: storage.refusals.map(upgradeRefusal) };
}

function upgradeRefusal(refusal: StorageRefusal): StorageRefusal {
  const { kind, subject, reason } = refusal;
  if (kind !== undefined) return refusal;
  if (reason === "it held data of this node, and is now missing or unreadable")
    return { ...refusal, kind: "vanished", disk: subject.slice("disk with ".length) };
  const [, part, array] = /^(?:(disks|parity) of )?array (\S+)$/.exec(subject) ?? [];
  if (array === undefined) return refusal;
  if (part !== "disks") return { ...refusal, kind: part === "parity" ? "parity" : "array", array };
  const [, disk] =
    /^the disk with (serial .*?) (?:is missing|has failed)/.exec(reason) ??
    /^\S+ \((serial .*?)\) (?:is out of date|has failed|has bad blocks)/.exec(reason) ??
    [];
  return { ...refusal, kind: "members", array, ...(disk !== undefined && { disk }) };
}

const smartFailure = "SMART: failing";

function upgradeProblem(problem: NodeProblem): NodeProblem {
  const { kind, message } = problem;
  if (kind === "disk") return { cause: message.includes(smartFailure) ? "smart" : "offline", ...problem };
  const [, port, address] = (kind === "nic" && /^port (\d{1,5}) at (\S{1,200}) /.exec(message)) || [];
  return address === undefined ? problem : { offer: { address, port: Number(port) }, ...problem };
}

/** Upgrades an open problem that the notifications have stored. */
export function upgradeStoredProblem<T extends { text: string; check?: string | undefined }>(problem: T): T {
  const isSmart = problem.check === smartCheck && problem.text.includes(smartFailure);
  return isSmart ? { cause: "smart", ...problem } : problem;
}

/** The agent of 0.6.0 sends the `reason` of a bond or of a member as a problem. */
function withBondReasons(report: NodeReport): NodeReport {
  if (report.bonds === undefined || report.problems === undefined) return report;
  const problems = [...report.problems];
  const explain = <T extends { reason?: string }>(link: T, subject: string): T => {
    const at = problems.findIndex((problem) => problem.kind === "bond" && problem.subject === subject);
    const [found] = at === -1 || link.reason !== undefined ? [] : problems.splice(at, 1);
    return found === undefined ? link : { ...link, reason: found.message };
  };
  const bonds = report.bonds.map((bond) => ({
    ...explain(bond, bond.name),
    ports: bond.ports.map((port) => (port.up ? port : explain(port, `${bond.name}/${port.name}`))),
  }));
  return { ...report, bonds, problems };
}
