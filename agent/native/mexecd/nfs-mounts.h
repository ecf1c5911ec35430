/* The mounts of this machine, as /proc reports them. Nothing here waits for a file server. */
#ifndef PROVISION_NFS_MOUNTS_H
#define PROVISION_NFS_MOUNTS_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

struct mount_point {
  char *path;
  dev_t device;        /* identifies the file system, which can have several mount points */
  unsigned long flags; /* for mount(2); MS_RDONLY is the state of the file system, not of this mount point */
  bool shared;         /* an NFS mount other than the node's root */
};

struct mount_table {
  FILE *source;
  struct mount_point *points;
  size_t count;
};

/* Fills a zeroed table, or reads it again if a mount has changed. Returns true if it has read the table. */
bool mount_table_update(struct mount_table *table);
/* Returns the innermost mount point that contains the absolute path, or NULL. */
const struct mount_point *mount_containing(const struct mount_table *table, const char *path);
/* Returns the bytes that the NFS mount at `path` has received from its server. */
uint64_t mount_received_bytes(const char *path);

#endif
