/* Describes the version of a program or an input, as the journal stores it. */
#ifndef PROVISION_LIST_VERSIONS_H
#define PROVISION_LIST_VERSIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define VERSION_BYTES 80

/* The version of a file that does not exist. */
#define VERSION_MISSING "missing"
/* The version of a file that has changed while tasks were using it. It differs from every version. */
#define VERSION_UNKNOWN "unknown"

/* A list reads at most this much of its inputs when it starts, because they can have terabytes. */
#define MAX_INPUT_BYTES ((uint64_t)512 << 20)

/*
 * Returns a number that changes whenever a file is written, touched or replaced, or 0 unless the path names a regular file. With
 * `asks_server`, an NFS client does not use its cache.
 */
uint64_t file_stamp(const char *path, bool asks_server);

/* These are digests of the content. */
void version_of_text(const char *text, char version[VERSION_BYTES]);
void version_of_program(const char *path, char version[VERSION_BYTES]);

/* This has the size and the modification time. If `budget` covers the size, it is reduced, and the version has a digest too. */
void version_of_input(const char *path, uint64_t *budget, char version[VERSION_BYTES]);

bool version_has_digest(const char *version);
bool versions_differ(const char *left, const char *right);

#endif
