/* Resolves the symbolic links in a path that need not exist. */
#ifndef PROVISION_RESOLVE_H
#define PROVISION_RESOLVE_H

#include "watch.h"

/* The flags of an entry in `watch.paths`. */
enum path_flag {
  PATH_DIRECTORY = 1,  /* the resolved path is known to be a directory */
  PATH_EXAMINED = 2,   /* a lookup of exactly this text has been examined */
  PATH_OPENED = 4,     /* an opening of exactly this text has been examined */
  PATH_REPORTED = 8,
  PATH_READ = 16,      /* the line has opened the file for reading */
  PATH_OWNED = 32,     /* the file is the line's own, and its undo has been reported */
  PATH_LOCAL = 64,     /* the line has created the file outside the shared directories */
  PATH_SHARED_TEMPORARY = 128, /* the line has created the shared file, and has to remove it again */
  PATH_PRIVATE = 256,  /* the line has created the file with a random name, or below a directory with one */
  PATH_CACHED = 512,   /* the line has stored the file in a ccache outside the shared directories */
};

struct resolved {
  char path[PATH_MAX];
  mode_t mode;          /* 0 if the path does not exist */
  size_t shared_length; /* the length of the shared directory that contains it, or 0 */
  bool has_local_link;  /* a symbolic link outside the shared directories leads there */
  bool is_virtual;      /* the path is in /proc, /sys or /dev, where it is left unresolved because it depends on the process */
};

/* `path` is absolute. The last component is resolved only if `follow` is set. */
void resolve(struct watch *watch, const char *path, bool follow, struct resolved *result);

#endif
