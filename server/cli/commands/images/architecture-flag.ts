import { InvalidArgumentError } from "commander";
import { type ImageArchitecture, parseArchitecture } from "../../../state/model/image-architecture.ts";

export type ArchitectureOption = { architecture?: ImageArchitecture };

/** Parses the value of --architecture. */
export function architectureFlag(value: string): ImageArchitecture {
  const architecture = parseArchitecture(value);
  if (architecture !== undefined) return architecture;
  throw new InvalidArgumentError("Expected amd64 or arm64.");
}
