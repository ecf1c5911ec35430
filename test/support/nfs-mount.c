/* nfs-mount URL DIRECTORY: mounts an NFSv3 export through FUSE, for machines whose kernel has no NFS client.
 * Like that client, the mount caches names and attributes for 3 s. Unlike it, each write goes to the server at once. */
#define FUSE_USE_VERSION 31
#include <errno.h>
#include <fcntl.h>
#include <fuse.h>
#include <stdio.h>
#include <sys/time.h>

#include <nfsc/libnfs.h>

static struct nfs_context *nfs;

static struct nfsfh *handle_of(const struct fuse_file_info *file) { return (struct nfsfh *)file->fh; }

static int on_getattr(const char *path, struct stat *status, struct fuse_file_info *) {
  struct nfs_stat_64 remote;
  const int result = nfs_lstat64(nfs, path, &remote);
  if (result < 0) return result;
  *status = (struct stat){.st_mode = remote.nfs_mode, .st_nlink = remote.nfs_nlink, .st_uid = remote.nfs_uid, .st_gid = remote.nfs_gid,
                          .st_size = remote.nfs_size, .st_mtim = {remote.nfs_mtime, remote.nfs_mtime_nsec}};
  return 0;
}

static int on_readdir(const char *path, void *list, fuse_fill_dir_t add, off_t, struct fuse_file_info *, enum fuse_readdir_flags) {
  struct nfsdir *directory;
  const int result = nfs_opendir(nfs, path, &directory);
  if (result < 0) return result;
  for (struct nfsdirent *entry; (entry = nfs_readdir(nfs, directory)) != NULL;) add(list, entry->name, NULL, 0, 0);
  nfs_closedir(nfs, directory);
  return 0;
}

static int on_open(const char *path, struct fuse_file_info *file) {
  return nfs_open(nfs, path, file->flags & (O_ACCMODE | O_TRUNC), (struct nfsfh **)&file->fh);
}

static int on_create(const char *path, mode_t mode, struct fuse_file_info *file) {
  return nfs_create(nfs, path, file->flags & (O_EXCL | O_TRUNC), mode & 07777, (struct nfsfh **)&file->fh);
}

static int on_read(const char *, char *bytes, size_t size, off_t offset, struct fuse_file_info *file) {
  return nfs_pread(nfs, handle_of(file), offset, size, bytes);
}

static int on_write(const char *, const char *bytes, size_t size, off_t offset, struct fuse_file_info *file) {
  return nfs_pwrite(nfs, handle_of(file), offset, size, bytes);
}

static int on_fsync(const char *, int, struct fuse_file_info *file) { return nfs_fsync(nfs, handle_of(file)); }
static int on_release(const char *, struct fuse_file_info *file) { return nfs_close(nfs, handle_of(file)); }
static int on_truncate(const char *path, off_t size, struct fuse_file_info *) { return nfs_truncate(nfs, path, size); }
static int on_chmod(const char *path, mode_t mode, struct fuse_file_info *) { return nfs_chmod(nfs, path, mode & 07777); }
static int on_chown(const char *path, uid_t user, gid_t group, struct fuse_file_info *) { return nfs_chown(nfs, path, user, group); }
static int on_mkdir(const char *path, mode_t mode) { return nfs_mkdir2(nfs, path, mode & 07777); }
static int on_rmdir(const char *path) { return nfs_rmdir(nfs, path); }
static int on_unlink(const char *path) { return nfs_unlink(nfs, path); }
static int on_link(const char *from, const char *to) { return nfs_link(nfs, from, to); }
static int on_rename(const char *from, const char *to, unsigned flags) { return flags == 0 ? nfs_rename(nfs, from, to) : -EINVAL; }

static const struct fuse_operations operations = {
    .getattr = on_getattr, .readdir = on_readdir, .open = on_open,         .create = on_create, .read = on_read,   .write = on_write,
    .fsync = on_fsync,     .release = on_release, .truncate = on_truncate, .chmod = on_chmod,   .chown = on_chown, .mkdir = on_mkdir,
    .rmdir = on_rmdir,     .unlink = on_unlink,   .link = on_link,         .rename = on_rename,
};

int main(int count, char **words) {
  if (count != 3) return 2;
  nfs = nfs_init_context();
  nfs_set_dircache(nfs, 0);
  const struct nfs_url *url = nfs_parse_url_dir(nfs, words[1]);
  if (url == NULL || nfs_mount(nfs, url->server, url->path) != 0) {
    fprintf(stderr, "cannot mount %s: %s\n", words[1], nfs_get_error(nfs));
    return 1;
  }
  /* libnfs allows only one thread. */
  char *options[] = {words[0], words[2], "-s", "-o", "allow_other,subtype=nfs,attr_timeout=3,entry_timeout=3,negative_timeout=3"};
  return fuse_main(sizeof options / sizeof *options, options, &operations, NULL);
}
