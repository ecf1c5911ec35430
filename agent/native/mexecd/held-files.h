/* The files and directories that processes hold on an NFS file system: open, mapped, or as their working or root directory. */
#ifndef PROVISION_HELD_FILES_H
#define PROVISION_HELD_FILES_H

#include "nfs-mounts.h"

/* Fetches the attributes of the held files, of the mount points, and of all directories above them from the server. */
void held_files_revalidate(const struct mount_table *table, dev_t device);
/* Stores up to `most` users who have a file open whose cached data the server has refused. Returns their number. */
unsigned held_files_unwritten(dev_t device, uint32_t *users, unsigned most);

#endif
