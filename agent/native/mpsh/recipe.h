/* Definitions shared by mpmake and its recipe shell, which runs on the home node and on remote nodes. */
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
  char programs[512]; /* all such programs, as far as they fit, each followed by a newline */
};

/* Classifies a line from its text and target name only, without I/O. `top` is the directory where mpmake started, or NULL. */
struct recipe recipe_judge(const char *script, const char *target, const char *home_patterns, const char *top);

/* Copies the script's next token, unquoted, into `word`. Returns the position after it, or NULL at the end of the script. */
const char *recipe_word(const char *script, char *word, unsigned size);

/*
 * Revalidates the NFS cache for the directories of the target, of the files that the script names, and of `news`.
 * `news` has one line "MS PATH" per directory, where MS is the time since the build last wrote there.
 */
void coherence_before(const char *target, const char *script, const char *news);
/* Runs on the node after the line. Flushes its output files to the NFS server, including data written through mmap. */
void coherence_after_there(const char *target, const char *script);
/* Runs on the home node after a remote line. Revalidates the NFS cache, because make checks the target next. */
void coherence_after_here(const char *target, const char *script);
/* Writes the directories that a line may change to `bytes`, as NUL-terminated absolute paths. Returns the number of bytes used. */
size_t coherence_touched(char *bytes, size_t size, const char *target, const char *script);

/* Maximum size of the directory list in a request or a response. */
#define NEWS_BYTES 16384

/*
 * The shell's request to mpmake, one per SEQPACKET connection. Only the used part of `touched` is sent. The response is one
 * recipe_answer byte and the NUL-terminated list of changed directories. The slot is held until the requesting process exits. A
 * RECIPE_AT_ONCE line only reports its directories and gets no response.
 */
struct recipe_question {
  uint8_t place;
  uint8_t held; /* the request comes from inside a recipe that already holds a slot, so it must not wait */
  uint8_t again; /* the line has come back from a node that lacks a program */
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
#define RECIPE_PROGRAMS "MPMAKE_PROGRAMS"     /* programs of the line that the home node has, one per line */
#define RECIPE_ANY_ARCHITECTURE "MPMAKE_ANY_ARCHITECTURE" /* set by mpmake --architecture any */
#define RECIPE_TOP "MPMAKE_TOP"               /* where mpmake was started */
#define RECIPE_MAKEFILES "MPMAKE_FILES"   /* the original value of MAKEFILES */

/* The target of the recursive line that mpmake adds for make 4.3 (mpmake.c). No such file can exist. */
#define RECIPE_FIRST_TARGET "/proc/self/mpmake"

int mpmake_main(int argc, char **argv);
int mpsh_main(int argc, char **argv);

#endif
