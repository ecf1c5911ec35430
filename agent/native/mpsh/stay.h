/* The reasons for which a recipe line runs on make's machine. Nodes report them by number, so add new ones at the end. */
#ifndef PROVISION_STAY_H
#define PROVISION_STAY_H

enum stay {
  STAY_NONE, /* nothing ties the line to this machine */
  STAY_SHORT,
  STAY_REQUESTED,
  STAY_UNSHARED,
  STAY_JOBSERVER,
  STAY_PROCESSOR,
  STAY_DIFFERENT,
  STAY_LOCAL_WRITE,
  STAY_IN_PLACE,
  STAY_DESCRIPTOR,
  STAY_MACHINE,
  STAY_BACKGROUND,
  STAY_FAILED,
  STAY_UNWATCHED,
  STAY_NO_NODE,
  STAY_NO_LAUNCHER,
  STAY_INCREMENTAL,
  STAY_DIRECTORY,
  STAY_RETURNING,
  STAY_LOCALE,
  STAY_UNSAVED,
  STAY_TEMPORARY,
  STAY_REASONS,
};

#endif
