/*
 * Preloaded into NFS-Ganesha to confine clients to the exported directories.
 *
 * Ganesha's VFS module passes a client's file handle to open_by_handle_at(2), which opens any file on the same file
 * system. Handles are easy to guess: on ext4 the inode number is enough. This library appends a keyed tag to each handle
 * that Ganesha issues, and rejects handles without a valid tag.
 *
 * PROVISION_HANDLE_KEY  file with the 16-byte key
 * PROVISION_EXPORTS     the exported directories, separated by colons
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { tag_bytes = sizeof(uint64_t) };

static uint64_t key[2];
static const char *exports;

__attribute__((constructor)) static void load_settings(void) {
  const char *key_file = getenv("PROVISION_HANDLE_KEY");
  exports = getenv("PROVISION_EXPORTS");
  int fd = key_file == NULL ? -1 : open(key_file, O_RDONLY | O_CLOEXEC);
  if (exports == NULL || fd < 0 || read(fd, key, sizeof key) != sizeof key) {
    fputs("provision: cannot read the key for NFS file handles\n", stderr);
    _exit(1);
  }
  close(fd);
}

static uint64_t rotate(uint64_t word, int bits) { return word << bits | word >> (64 - bits); }

static void sip_rounds(uint64_t v[4], int count) {
  while (count-- > 0) {
    v[0] += v[1], v[1] = rotate(v[1], 13) ^ v[0], v[0] = rotate(v[0], 32);
    v[2] += v[3], v[3] = rotate(v[3], 16) ^ v[2];
    v[0] += v[3], v[3] = rotate(v[3], 21) ^ v[0];
    v[2] += v[1], v[1] = rotate(v[1], 17) ^ v[2], v[2] = rotate(v[2], 32);
  }
}

/* SipHash-2-4 on a little-endian machine. */
static uint64_t siphash(const unsigned char *bytes, size_t length) {
  uint64_t v[4] = {key[0] ^ 0x736f6d6570736575, key[1] ^ 0x646f72616e646f6d, key[0] ^ 0x6c7967656e657261,
                   key[1] ^ 0x7465646279746573};
  for (size_t at = 0; at <= length; at += 8) {
    bool is_last = length - at < 8;
    uint64_t word = is_last ? (uint64_t)length << 56 : 0;
    memcpy(&word, bytes + at, is_last ? length - at : 8);
    v[3] ^= word;
    sip_rounds(v, 2);
    v[0] ^= word;
  }
  v[2] ^= 0xff;
  sip_rounds(v, 4);
  return v[0] ^ v[1] ^ v[2] ^ v[3];
}

/* The tag covers the handle's length, type and content. */
static uint64_t tag_of(const struct file_handle *handle) {
  return siphash((const unsigned char *)handle, sizeof *handle + handle->handle_bytes);
}

static bool is_exported(const char *path) {
  for (const char *root = exports; *root != '\0';) {
    size_t length = strcspn(root, ":");
    if (strncmp(path, root, length) == 0 && (path[length] == '/' || path[length] == '\0')) return true;
    root += length + (root[length] == ':');
  }
  return false;
}

static bool is_parent_exported(int directory) {
  int parent = openat(directory, "..", O_PATH | O_CLOEXEC);
  if (parent < 0) return false;
  char link[32], path[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", parent);
  ssize_t length = readlink(link, path, sizeof path - 1);
  close(parent);
  if (length < 0) return false;
  path[length] = '\0';
  return is_exported(path);
}

static int fail(int error) {
  errno = error;
  return -1;
}

/* Ganesha loads its modules with RTLD_DEEPBIND, which would bind them to the C library instead of the functions below. */
void *dlopen(const char *file, int mode) {
  void *(*real_dlopen)(const char *, int) = dlsym(RTLD_NEXT, "dlopen");
  return real_dlopen(file, mode & ~RTLD_DEEPBIND);
}

int name_to_handle_at(int directory, const char *name, struct file_handle *handle, int *mount_id, int flags) {
  /* Ganesha stops ".." only at the root of the export that the client names, and a client can name another one. */
  if (strcmp(name, "..") == 0 && !is_parent_exported(directory)) return fail(ENOENT);
  handle->handle_bytes = handle->handle_bytes < tag_bytes ? 0 : handle->handle_bytes - tag_bytes;
  int result = (int)syscall(SYS_name_to_handle_at, directory, name, handle, mount_id, flags);
  if (result == 0) {
    uint64_t tag = tag_of(handle);
    memcpy(handle->f_handle + handle->handle_bytes, &tag, tag_bytes);
  }
  handle->handle_bytes += tag_bytes;
  return result;
}

int open_by_handle_at(int mount, struct file_handle *handle, int flags) {
  if (handle->handle_bytes <= tag_bytes || handle->handle_bytes > MAX_HANDLE_SZ) return fail(ESTALE);
  union {
    struct file_handle handle;
    unsigned char space[sizeof(struct file_handle) + MAX_HANDLE_SZ];
  } plain;
  memcpy(&plain, handle, sizeof *handle + handle->handle_bytes);
  plain.handle.handle_bytes -= tag_bytes;
  uint64_t tag;
  memcpy(&tag, handle->f_handle + plain.handle.handle_bytes, tag_bytes);
  if (tag != tag_of(&plain.handle)) return fail(ESTALE);
  return (int)syscall(SYS_open_by_handle_at, mount, &plain.handle, flags);
}
