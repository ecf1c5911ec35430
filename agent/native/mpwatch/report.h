/*
 * The protocol between mpsh on make's machine and mpwatch on a node.
 *
 * The job's command is `sh WATCH_MODE TARGET FILE ARGUMENT0 ARGUMENT...`. WATCH_VARIABLE has these lines: the marker, the letters of
 * enum watch_option, the descriptors that the line inherits at home, the patterns of ignored paths, and then the shared directories.
 *
 * mpwatch puts its records between the line's own error output, because a job has no other stream. A record is the marker, the
 * letter of its type, a text and a NUL. The marker is random, and each write is short enough to be atomic in a pipe.
 */
#ifndef PROVISION_REPORT_H
#define PROVISION_REPORT_H

#define WATCH_MODE "--mpmake-watch"
#define WATCH_VARIABLE "MPMAKE_WATCH_2"
#define SAVED_BYTES_MOST (1 << 20)
#define MARKER_BYTES 16

enum watch_option {
  WATCH_COMPILES = 'c',
  WATCH_TARGET_COPY = 't',      /* make's machine can restore the target without a record */
  WATCH_COMMAND_COPY = 'k',     /* make's machine can also restore the target's command file (recipe.h) */
  WATCH_ANY_ARCHITECTURE = 'a', /* the user has declared that the nodes' own programs give the same results */
};

enum record_type {
  RECORD_USED = 'U',      /* a path outside the shared directories that the line has used, or a shared directory */
  RECORD_ABSENT = 'A',    /* a local path that the line has looked for and not found */
  RECORD_UTILITY = 'P',   /* the path of a standard utility, a newline, and the name of the program to which it resolves */
  RECORD_LINK = 'L',      /* a local path that the line has read as a symbolic link, a newline, and the link's text */
  RECORD_CREATED = 'C',   /* a shared file or directory that has to be removed before the line is repeated */
  RECORD_TRUNCATED = 'T', /* a shared file that existed, and that the line has overwritten without saving it */
  RECORD_CONTENT = 'D',   /* a part of the file of the next RECORD_SAVED, in hexadecimal */
  RECORD_SAVED = 'B',     /* a shared file before its change: the octal mode, inode, seconds and nanoseconds of its time, and path */
  RECORD_COPIED = 'H',    /* the target, which make's machine has to restore from its own copy; sent only with WATCH_TARGET_COPY */
  RECORD_UNWRITTEN = 'W', /* the line has only opened this file to lock it, so any new content comes from another process */
  RECORD_WITHHELD = 'N',  /* a new entry of ccache, which stays unreadable until the attempt counts; the fields are those of RECORD_SAVED */
  RECORD_STOPPED = 'S',   /* the line cannot run on a node: 'A' plus the number of an enum stay, then the detail */
  RECORD_END = 'E',       /* the report is complete */
};

int mpwatch_main(int argc, char **argv);

#endif
