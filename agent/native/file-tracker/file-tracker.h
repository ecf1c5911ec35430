/*
 * Records which files a migratable job uses on this node's own file systems (docs/design/migration.md).
 *
 *     mexec --track-files [PATH...]
 *
 * The job counts as the creator of each PATH and of everything below it. The tracker prints a first report when the job may start. It then
 * reads the PID of the job's init (4 bytes) and any number of commands (1 byte each), until its input or the job ends.
 *
 * A report is a list of NUL-terminated records, followed by an empty one. A record is `USE MODE UID GID LINKS INODE BYTES PATH` for a file
 * that still exists, or `! REASON` if the list is incomplete.
 */
#ifndef PROVISION_FILE_TRACKER_H
#define PROVISION_FILE_TRACKER_H

enum tracker_command {
  TRACKER_REPORT = '?',
  /* During a move, CRIU and tar read the job's files. They must not count as other users of those files. */
  TRACKER_MOVE_BEGINS = '(',
  TRACKER_MOVE_ENDS = ')',
};

int file_tracker_main(int argc, char **argv);

#endif
