import { ChannelReset } from "../peers/channel.ts";

/**
 * `no-place`: the node has refused the job, because its reservation is unknown or has expired. `unreachable`: the job was not sent.
 * `broken`: the job may have started.
 */
export type LossCode = "no-place" | "unreachable" | "broken";

/** The reason why no more frames of a job will come. `node` is where it ran last, if it has moved. */
export type JobLoss = { code: LossCode; message: string; node?: string };

/** A node resets the channel of a job with this value to send the code `no-place`. It is a part of the protocol, and no user sees it. */
export const noPlaceCode = "no place is held for this job here";

/** Decodes the end of a job's channel. */
export function lossOf(node: string, error: Error | undefined): JobLoss {
  if (error instanceof ChannelReset && error.reason === noPlaceCode)
    return { code: "no-place", message: `${node} no longer holds the job's reservation` };
  return {
    code: "broken",
    message: error?.message ?? `${node} closed the job without reporting an exit status`,
  };
}
