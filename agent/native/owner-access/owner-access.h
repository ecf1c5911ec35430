/* Starts CRIU with preload.c, which lets it reach a job's files on NFS as the job's owner. */
#ifndef PROVISION_OWNER_ACCESS_H
#define PROVISION_OWNER_ACCESS_H

#define OWNER_UID "PROVISION_OWNER_UID"
#define OWNER_GID "PROVISION_OWNER_GID"

/* Runs `mexec --owner-access UID GID GROUPS PROGRAM ARGUMENT…`. GROUPS is a comma-separated list. Only root can use it. */
int owner_access_main(int argc, char **argv);

#endif
