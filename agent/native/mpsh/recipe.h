/* Definitions shared by mpmake and the shell that runs its recipes, both on make's machine and on other nodes. */
#ifndef PROVISION_RECIPE_H
#define PROVISION_RECIPE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Where one line of a recipe may run. */
enum recipe_place {
  RECIPE_AT_ONCE,   /* locally and immediately, without a slot, because the line itself needs almost no CPU */
  RECIPE_HERE,      /* only locally, when a CPU is free */
  RECIPE_ANYWHERE,
};

struct recipe {
  enum recipe_place place;
  const char *reason; /* why the line must run locally */
  char command[32];   /* the first non-trivial program; mpmake records run times under this name */
  char programs[512]; /* all non-trivial programs of the line that fit here, each followed by a newline */
};

/* Decides where a recipe line may run, from its text and target name. `top` is the directory where mpmake started, or NULL. */
struct recipe recipe_judge(const char *script, const char *target, const char *home_patterns, const char *top);

/* Copies the script's next token, unquoted, into `word`. Returns the position after it, or NULL at the end of the script. */
const char *recipe_word(const char *script, char *word, unsigned size);

/*
 * Refreshes the NFS cache before a recipe line runs, so that it sees files written by other nodes. Covers the paths in `target` and
 * `script`, and the recently changed directories in `news` (one line "AGE_MS PATH" each).
 */
void coherence_before(const char *target, const char *script, const char *news);
/* Called on the remote node after a recipe line. Flushes its output files to the NFS server, including data written through mmap. */
void coherence_after_there(const char *target, const char *script);
/* Called on make's machine after a remote recipe line. Refreshes the NFS cache, so that make sees the new target. */
void coherence_after_here(const char *target, const char *script);
/* Writes the directories that a line may change to `bytes`, as NUL-terminated absolute paths. Returns the number of bytes used. */
size_t coherence_touched(char *bytes, size_t size, const char *target, const char *script);

/* Maximum size of the list of changed directories that mpmake and its recipe shell send to each other. */
#define NEWS_BYTES 16384

/*
 * The shell's request to mpmake for a slot; one per SEQPACKET connection. `touched` lists the directories that the line may change. The
 * reply is one recipe_answer byte and the NUL-terminated list of directories that the build has changed. The slot is held until the
 * shell exits. A RECIPE_AT_ONCE line needs no slot and gets no reply.
 */
struct recipe_question {
  uint8_t place;
  uint8_t held; /* the request comes from inside a recipe that already holds a slot, so it must not wait */
  uint8_t again; /* this is a second request, because the chosen node lacked a program that the line needs */
  char command[32];
  char target[128];
  char touched[NEWS_BYTES];
};
enum recipe_answer { ANSWER_HERE = 'H', ANSWER_AWAY = 'A' };

#define RECIPE_SOCKET "MPMAKE_SOCKET" /* abstract socket name, ":", inode of the jobserver's pipe */
#define RECIPE_TARGET "MPMAKE_TARGET"
#define RECIPE_HELD "MPMAKE_HELD"
#define RECIPE_HOME "MPMAKE_HOME"         /* set by the user: patterns of targets that must be built locally */
#define RECIPE_NODE_SHELL "MPMAKE_NODE_SHELL" /* path of the recipe shell on the nodes, if it is not the default */
#define RECIPE_PROGRAMS "MPMAKE_PROGRAMS"     /* programs that the remote node must have, one per line */
#define RECIPE_ANY_ARCHITECTURE "MPMAKE_ANY_ARCHITECTURE" /* set by mpmake --architecture any */
#define RECIPE_TOP "MPMAKE_TOP"               /* where mpmake was started */
#define RECIPE_MAKEFILES "MPMAKE_FILES"   /* the original value of MAKEFILES */

/* A dummy target that mpmake adds to work around a jobserver bug in make 4.3 (see mpmake.c). No file can have this path. */
#define RECIPE_FIRST_TARGET "/proc/self/mpmake"

int mpmake_main(int argc, char **argv);
int mpsh_main(int argc, char **argv);

#endif
