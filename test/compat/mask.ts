/** Turns the results of two runs of a release into an expectation, by replacing unstable values with `<type>`. */
import { placeholderOf } from "./compare.ts";
import { isObject, type Json, type Step } from "./fixtures.ts";

/** Fields with text for people, or with values that depend on the machine or on the implementation. */
const unstableFields = new Set(
  [
    ["message", "lines", "summary", "detail", "text", "findings", "tryNext", "trouble", "bootScript"],
    ["why", "notes", "notOnRecord", "error"],
    ["pid", "degraded", "loaders", "hash", "provision-members", "provision-updates", "digest"],
  ].flat(),
);

const unstablePaths = [
  // The sizes of generated files.
  /\.(?:files\..*|events\[]|steps\[]|json)\.bytes$/,
  // The version of the program or of the member list.
  /^\.json\.version$/,
  // The digests of generated files.
  /updates\.json\.content\.(?:version|boot\..+)$/,
  // The packages that this machine lacks, and those of the Vagrant box.
  /^\.json\.(?:missing|head\.packages)$/,
  // A timer starts the first wave of a rollout, before or after the step that cancels it.
  /^\.json\.(?:current|untouched)$/,
  // Slurm's problems are sentences.
  /^\.json\.problems$/,
];

/** Fields that are not recorded, because they may come and go: advice, the wait of a rotation, and the Ruby files behind the Vagrantfile. */
const droppedFields = /^(?:stderr|hint|fix|waitsFor|provision\/\w+\.rb)$/;

/** `savedAtMs` separates stored timestamps, which must be exact, from those of the run itself. */
export function createMask(steps: readonly Step[], savedAtMs: number) {
  const inputs = JSON.stringify(steps).replaceAll('"MESSAGE":', '"message":');
  const isStoredTime = (value: Json | undefined): boolean =>
    typeof value === "number" && value > 1e12 && value <= savedAtMs;

  const isUnstable = (owner: Record<string, Json>, field: string, path: string): boolean => {
    const value = owner[field] ?? null;
    if (field === "expiresAtMs") return !isStoredTime(owner["startedAtMs"] ?? owner["createdAtMs"]);
    if (field.endsWith("Ms")) return !isStoredTime(value);
    // The boot number of a member is a timestamp in seconds.
    if (field === "boot" && typeof value === "number") return value * 1000 > savedAtMs;
    // The parts that a bug report lacks depend on the machine's journal.
    if (field === "omitted" && "report files" in owner) return true;
    // Text that was stored in the history, or that a step supplied, is data.
    if ("user" in owner && isStoredTime(owner["atMs"])) return false;
    if (field === "message" && inputs.includes(`"message":${JSON.stringify(value)}`)) return false;
    return (
      unstableFields.has(field) || (unstablePaths.some((pattern) => pattern.test(path)) && !isObject(value))
    );
  };

  const mask = (value: Json, other: Json | undefined, path: string, shapeOnly: boolean): Json => {
    if (other === undefined || placeholderOf(other) !== placeholderOf(value)) {
      throw new Error(`${path} differs in type between two runs`);
    }
    if (Array.isArray(value) && Array.isArray(other)) {
      if (value.length !== other.length) throw new Error(`${path} differs in length between two runs`);
      return value.map((item, index) => mask(item, other[index], `${path}[]`, shapeOnly));
    }
    if (isObject(value) && isObject(other)) {
      const entries = Object.entries(value)
        .filter(([field]) => !droppedFields.test(field))
        .map(([field, item]) => {
          const inner = `${path}.${field}`;
          if (isUnstable(value, field, inner)) return [field, placeholderOf(item)];
          return [field, mask(item, other[field], inner, shapeOnly || field === "counters")];
        });
      return Object.fromEntries(entries) as Json;
    }
    return value !== other || (shapeOnly && /^\.(?:json|yaml)/.test(path)) ? placeholderOf(value) : value;
  };

  return (step: Step, first: Json, second: Json): Json => mask(first, second, "", step.shapeOnly === true);
}
