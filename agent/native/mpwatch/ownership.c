#define _GNU_SOURCE
#include "ownership.h"

#include <string.h>

#include "../common/words.h"

/* These are objects, dependency lists and the other by-products of compilers, libtool, automake and Kbuild. An omission only costs speed. */
static const char output_suffixes[] =
    "o obj os lo loT d dd dt dep deps P pp Po Tpo TPo Plo TPlo cmd tmp gcno gcda dwo su ci s i ii bc ll lst gch pch ddi rlib rmeta";

/* A recipe writes its target under such a name, and then renames it. */
static const char draft_endings[] = ".tmp .tmp.* .temp .new .part -t -tmp";
/* A recipe writes its target without such an ending, and the compressor then replaces that file. */
static const char compressed_endings[] = ".gz .bz2 .xz";

static bool has_stem(const char *name, const char *stem, size_t length) {
  static const char *const prefixes[] = {"", ".", "lib", ".tmp_"};
  for (size_t i = 0; length > 0 && i < sizeof prefixes / sizeof *prefixes; i++) {
    const size_t start = strlen(prefixes[i]);
    if (strncmp(name, prefixes[i], start) != 0 || strncmp(name + start, stem, length) != 0) continue;
    if (name[start + length] == '\0' || name[start + length] == '.' || name[start + length] == '-') return true;
  }
  return false;
}

static bool is_named_after(const char *name, const char *path) { return has_stem(name, last_part(path), stem_length(last_part(path))); }

static bool is_output(const struct watch *watch, const char *name) {
  const struct recipe *recipe = &watch->recipe;
  const char *suffix = strrchr(name, '.');
  /* rustc also links. */
  if (suffix == NULL || is_listed(".a .so .wasm", suffix)) return recipe->is_crate && is_named_after(name, recipe->output);
  if (!is_listed(output_suffixes, suffix + 1)) return false;
  return is_named_after(name, watch->target) || is_named_after(name, recipe->output) || is_named_after(name, recipe->source);
}

bool is_libtool_directory(const struct watch *watch, const char *path) { return watch->recipe.uses_libtool && strcmp(last_part(path), ".libs") == 0; }

/* libtool links a library or a program in .libs beside the target, and writes all of these files again in each run. */
static bool is_libtool_output(const struct watch *watch, const char *path) {
  const size_t length = (size_t)(last_part(watch->target) - watch->target);
  const char *name = last_part(path);
  return watch->recipe.uses_libtool && !watch->compiles && name == path + length + strlen(".libs/") && strncmp(path, watch->target, length) == 0 &&
         strncmp(path + length, ".libs/", strlen(".libs/")) == 0 && is_named_after(name, watch->target);
}

static bool extends(const char *path, const char *start, const char *endings) {
  return start[0] != '\0' && strncmp(path, start, strlen(start)) == 0 && is_listed(endings, path + strlen(start));
}

enum ownership ownership_of(const struct watch *watch, const char *path) {
  char command_file[PATH_MAX];
  command_file_of(watch->target, command_file);
  if (strcmp(path, watch->target) == 0) return OWN_TARGET;
  if (strcmp(path, command_file) == 0) return OWN_OUTPUT;
  if ((watch->compiles && is_output(watch, last_part(path))) || is_libtool_output(watch, path)) return OWN_OUTPUT;
  if (watch->compiles && is_listed("*.mod *.mod0 *.smod *.smod0", path)) return OWN_MODULE;
  return extends(path, watch->target, draft_endings) || extends(watch->target, path, compressed_endings) ? OWN_TEMPORARY : OWN_NOT;
}
