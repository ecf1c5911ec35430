/* Support for the daemons that must keep running while the node's root file system is unreachable. */
#pragma once
#include <stdbool.h>
#include <stddef.h>

/* Reads a small file as text without its last newline. The text is empty if the file cannot be read. */
char *read_small_file(int directory, const char *path, char *text, size_t size);

/* Writes one line to an existing file, and returns whether the file accepted it. */
bool write_small_file(int directory, const char *path, const char *text);

/* Leaves the caller's session and streams, and makes this process safe from memory pressure and from other processes' load. */
void become_resident(const char *name);
