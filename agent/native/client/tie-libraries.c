/* Finds a program's shared libraries outside the distribution's directories, in the order of ld.so(8). It runs no loader. */
#define _GNU_SOURCE
#include <elf.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ties.h"

#define MAX_DYNAMIC_ENTRIES 512
#define MAX_SEGMENTS 64
#define MAX_DEPTH 16

/* A program or a library. */
struct object {
  int file;
  Elf64_Half machine;
  Elf64_Phdr segments[MAX_SEGMENTS];
  size_t segment_count;
  Elf64_Dyn entries[MAX_DYNAMIC_ENTRIES];
  size_t entry_count;
  char origin[PATH_MAX];       /* its directory */
  const struct object *loader; /* the object that needs it, or NULL */
  unsigned depth;
};

static void tie_needed_libraries(struct ties *ties, const struct object *object);

static size_t read_items(int file, void *items, size_t size, size_t count, uint64_t offset) {
  const ssize_t got = pread(file, items, size * count, (off_t)offset);
  return got > 0 ? (size_t)got / size : 0;
}

static const Elf64_Phdr *segment_of(const struct object *object, Elf64_Word type) {
  for (size_t i = 0; i < object->segment_count; i++)
    if (object->segments[i].p_type == type) return &object->segments[i];
  return NULL;
}

static const Elf64_Dyn *entry_of(const struct object *object, Elf64_Sxword tag) {
  for (size_t i = 0; i < object->entry_count; i++)
    if (object->entries[i].d_tag == tag) return &object->entries[i];
  return NULL;
}

static void read_tables(struct object *object, const Elf64_Ehdr *header) {
  const size_t segments = header->e_phnum < MAX_SEGMENTS ? header->e_phnum : MAX_SEGMENTS;
  object->segment_count = read_items(object->file, object->segments, sizeof(Elf64_Phdr), segments, header->e_phoff);
  const Elf64_Phdr *dynamic = segment_of(object, PT_DYNAMIC);
  const size_t entries = dynamic == NULL ? 0 : read_items(object->file, object->entries, sizeof(Elf64_Dyn), MAX_DYNAMIC_ENTRIES, dynamic->p_offset);
  while (object->entry_count < entries && object->entries[object->entry_count].d_tag != DT_NULL) object->entry_count++;
}

/* Returns NULL unless the file is a 64-bit ELF object for the processor of `loader`. */
static struct object *open_object(const char *path, const struct object *loader) {
  struct stat status;
  Elf64_Ehdr header;
  const int file = stat(path, &status) == 0 && S_ISREG(status.st_mode) ? open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
  if (file < 0) return NULL;
  const bool is_elf = read_items(file, &header, sizeof header, 1, 0) == 1 && memcmp(header.e_ident, ELFMAG, SELFMAG) == 0;
  if (!is_elf || header.e_ident[EI_CLASS] != ELFCLASS64 || (loader != NULL && header.e_machine != loader->machine)) {
    close(file);
    return NULL;
  }
  struct object *object = must(calloc(1, sizeof *object));
  object->file = file;
  object->machine = header.e_machine;
  object->loader = loader;
  object->depth = loader == NULL ? 0 : loader->depth + 1;
  snprintf(object->origin, sizeof object->origin, "%.*s", (int)(last_part(path) - 1 - path), path);
  read_tables(object, &header);
  return object;
}

static void close_object(struct object *object) {
  close(object->file);
  free(object);
}

static const char *text_at(struct ties *ties, const struct object *object, uint64_t offset) {
  char text[PATH_MAX];
  return script_keep(&ties->script, strndup(text, read_items(object->file, text, 1, sizeof text, offset)));
}

/* Returns the string of a dynamic entry, or NULL. The object states the address of its strings, and not their offset in the file. */
static const char *text_of(struct ties *ties, const struct object *object, const Elf64_Dyn *entry) {
  const Elf64_Dyn *strings = entry_of(object, DT_STRTAB);
  for (size_t i = 0; entry != NULL && strings != NULL && i < object->segment_count; i++) {
    const Elf64_Phdr *segment = &object->segments[i];
    const uint64_t start = strings->d_un.d_ptr - segment->p_vaddr;
    if (segment->p_type == PT_LOAD && start < segment->p_filesz) return text_at(ties, object, segment->p_offset + start + entry->d_un.d_val);
  }
  return NULL;
}

/* Returns whether the loader would take the file. */
static bool try_library(struct ties *ties, const struct object *loader, const char *text) {
  char path[PATH_MAX];
  struct object *library = script_resolve(script_directory(&ties->script), text, path) ? open_object(path, loader) : NULL;
  if (library == NULL) return false;
  if (!is_of_distribution(path) && tie_is_first_visit(ties, path)) {
    tie_resolved(ties, TIE_SAME, path);
    if (library->depth < MAX_DEPTH) tie_needed_libraries(ties, library);
  }
  close_object(library);
  return true;
}

/* `directories` is a list with colons, or NULL. $ORIGIN in it is the directory of `owner`. */
static bool search(struct ties *ties, const struct object *loader, const char *name, const struct object *owner, const char *directories) {
  char path[PATH_MAX];
  for (const char *at = directories; at != NULL && *at != '\0'; at += *at == ':') {
    const size_t origin = strncmp(at, "$ORIGIN", 7) == 0 ? 7 : strncmp(at, "${ORIGIN}", 9) == 0 ? 9 : 0;
    const size_t length = strcspn(at, ":");
    const char *start = origin > 0 ? owner->origin : length == 0 ? "." : "";
    const bool fits = snprintf(path, sizeof path, "%s%.*s/%s", start, (int)(length - origin), at + origin, name) < PATH_MAX;
    if (fits && try_library(ties, loader, path)) return true;
    at += length;
  }
  return false;
}

static void read_loader_cache(struct buffer *cache) {
  const int file = open("/etc/ld.so.cache", O_RDONLY | O_CLOEXEC);
  buffer_add8(cache, '\0');
  if (file < 0) return;
  for (ssize_t got = 1; got > 0; cache->length += got > 0 ? (size_t)got : 0) {
    buffer_reserve(cache, CHUNK);
    got = read(file, cache->data + cache->length, CHUNK);
  }
  close(file);
}

/* Every format of the cache has the libraries' paths as plain strings. Each match counts, because the loader chooses by the processor. */
static bool search_cache(struct ties *ties, const struct object *loader, const char *name) {
  if (ties->loader_cache.length == 0) read_loader_cache(&ties->loader_cache);
  const char *start = (const char *)ties->loader_cache.data, *end = start + ties->loader_cache.length;
  const char *suffix = script_format(&ties->script, "/%s", name);
  bool is_found = false;
  for (const char *at = start; (at = memmem(at, (size_t)(end - at), suffix, strlen(suffix) + 1)) != NULL; at++) {
    const char *path = (const char *)memrchr(start, '\0', (size_t)(at - start)) + 1;
    if (path[0] == '/' && (is_of_distribution(path) || try_library(ties, loader, path))) is_found = true;
  }
  return is_found;
}

static void tie_library(struct ties *ties, const struct object *loader, const char *name) {
  if (strchr(name, '/') != NULL) {
    try_library(ties, loader, name);
    return;
  }
  const char *run_path = text_of(ties, loader, entry_of(loader, DT_RUNPATH));
  for (const struct object *each = loader; run_path == NULL && each != NULL; each = each->loader)
    if (search(ties, loader, name, each, text_of(ties, each, entry_of(each, DT_RPATH)))) return;
  if (search(ties, loader, name, loader, script_variable(&ties->script, "LD_LIBRARY_PATH"))) return;
  if (search(ties, loader, name, loader, run_path) || !tie_is_first_visit(ties, name) || !search_cache(ties, loader, name)) return;
  /* A library that only the node has in /usr/local/lib would replace the distribution's there. */
  const char *replacement = script_format(&ties->script, "/usr/local/lib/%s", name);
  if (access(replacement, F_OK) != 0) tie_add(ties, TIE_SAME, replacement);
}

static void tie_needed_libraries(struct ties *ties, const struct object *object) {
  for (size_t i = 0; i < object->entry_count && !ties->script.is_stopped; i++) {
    const char *name = object->entries[i].d_tag == DT_NEEDED ? text_of(ties, object, &object->entries[i]) : NULL;
    if (name != NULL) tie_library(ties, object, name);
  }
}

void tie_libraries(struct ties *ties, const char *program) {
  char resolved[PATH_MAX];
  struct object *object = realpath(program, resolved) != NULL && tie_is_first_visit(ties, resolved) ? open_object(resolved, NULL) : NULL;
  if (object == NULL) return;
  const char *source = ties->source;
  ties->source = script_format(&ties->script, "a library of %s", last_part(program));
  const Elf64_Phdr *interpreter = segment_of(object, PT_INTERP);
  if (interpreter != NULL) try_library(ties, object, text_at(ties, object, interpreter->p_offset));
  tie_needed_libraries(ties, object);
  ties->source = source;
  close_object(object);
}
