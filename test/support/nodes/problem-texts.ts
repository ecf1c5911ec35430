import { linkProblems } from "../../../server/netboot/tracker/bond-changes.ts";
import { storageProblems } from "../../../server/state/problems/storage-problems.ts";

export const storageFindings = (state): string[] => storageProblems(state).map(({ text }) => text);

export const linkTroubles = (links): string[] => linkProblems(links).map(({ text }) => text);
