import type { BootEvent } from "../../state/model/boot-event.ts";
import { emptyCacheFix } from "../../state/model/rack-cache.ts";
import type { WhyResponse } from "../../state/model/responses/boots.ts";

/** Matches the initrd's report from images/…/96provision/ram-root.sh. Existing images send this wording, so do not change it. */
const cacheReport =
  /^cache (?<outcome>failed|damaged): (?<url>http:\/\/(?<cache>[^/\s]+)\S*): (?<reason>.*)/s;

type Finding = { message: string; fix: string };

/** Adds to a diagnosis what the initrd reported about the rack cache during this boot, and the cache's current `problems`. */
export function withCacheFindings(
  why: WhyResponse,
  events: readonly BootEvent[],
  problems: readonly Finding[],
): WhyResponse {
  const all = [
    ...events.flatMap((event) => findingOf(event) ?? []).slice(-1),
    ...problems.map(({ message, fix }) => ({ message: `${message}; the head sends the files instead`, fix })),
  ];
  return {
    ...why,
    findings: [...why.findings, ...all.map(({ message }) => message)],
    tryNext: [...new Set([...why.tryNext, ...all.map(({ fix }) => fix)])],
  };
}

function findingOf(event: BootEvent): Finding | undefined {
  const found = event.kind === "starting" ? cacheReport.exec(event.message ?? "")?.groups : undefined;
  if (found === undefined) return undefined;
  const { outcome, url, cache = "", reason } = found;
  return outcome === "damaged"
    ? {
        message: `the cache ${cache} sent a damaged root file (${url}); the node discarded it and used the head's`,
        fix: emptyCacheFix(cache),
      }
    : {
        message: `the node could not get its root file from the cache ${cache} and used the head's: ${reason}`,
        fix: "provision status    (shows the state of the caches)",
      };
}
