/* What mpmake, the shell of its recipes and their ends on other nodes have in common. */
#ifndef PROVISION_RECIPE_H
#define PROVISION_RECIPE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Where one line of a recipe may run. */
enum recipe_place {
  RECIPE_AT_ONCE,   /* here, and no processor to speak of: never worth a wait */
  RECIPE_HERE,      /* here only, when a processor is free */
  RECIPE_ANYWHERE,
};

struct recipe {
  enum recipe_place place;
  const char *reason; /* of a line that stays */
  char command[32];   /* the first program that costs something, for what mpmake learns about it */
  char programs[512]; /* all such programs, as far as they fit, each followed by a newline */
};

/* By the words of the line and the name of its target alone: pure. `top`: where mpmake was started, or NULL. */
struct recipe recipe_judge(const char *script, const char *target, const char *home_patterns, const char *top);

/* The next word of a shell's line that could name a file, in `word`; returns where to go on, NULL at the end. */
const char *recipe_word(const char *script, char *word, unsigned size);

/*
 * NFS: makes this machine see now what other machines have made, in the directories of the target, of what the script names, and of `news`: lines
 * "MS PATH", how long ago lines of the build wrote there.
 */
void coherence_before(const char *target, const char *script, const char *news);
/* What the line wrote by memory mappings goes to the server as well. */
void coherence_after_there(const char *target, const char *script);
/* Make looks at the target next, with this machine's eyes. */
void coherence_after_here(const char *target, const char *script);
/* The directories that a line may change, absolute, each with a NUL at its end. Returns the bytes used. */
size_t coherence_touched(char *bytes, size_t size, const char *target, const char *script);

/* As many bytes of directories go with a question and its answer at most. */
#define NEWS_BYTES 16384

/*
 * One question a connection, on a SEQPACKET socket: what stands before `touched` and as much of that as there is; then an answer of one byte and the news,
 * with a NUL. The slot is kept while the asking process lives. A line that runs at once only tells what it touches, and gets no answer.
 */
struct recipe_question {
  uint8_t place;
  uint8_t held; /* asked from within a recipe that has a slot: not to wait */
  uint8_t again; /* the line has come back from a node that lacks a program */
  char command[32];
  char target[128];
  char touched[NEWS_BYTES];
};
enum recipe_answer { ANSWER_HERE = 'H', ANSWER_AWAY = 'A' };

#define RECIPE_SOCKET "MPMAKE_SOCKET" /* abstract name, then the inode of the jobserver's pipe */
#define RECIPE_TARGET "MPMAKE_TARGET"
#define RECIPE_HELD "MPMAKE_HELD"
#define RECIPE_HOME "MPMAKE_HOME"         /* the user's: patterns of targets that stay */
#define RECIPE_NODE_SHELL "MPMAKE_NODE_SHELL" /* our shell on the other nodes, where it is not in its usual place */
#define RECIPE_PROGRAMS "MPMAKE_PROGRAMS"     /* programs of the line that the home node has, one per line */
#define RECIPE_ANY_ARCHITECTURE "MPMAKE_ANY_ARCHITECTURE" /* set by mpmake --architecture any */
#define RECIPE_TOP "MPMAKE_TOP"               /* where mpmake was started */
#define RECIPE_MAKEFILES "MPMAKE_FILES"   /* what MAKEFILES was */

/* The target of the recursive line that mpmake adds for make 4.3 (mpmake.c). No such file can exist. */
#define RECIPE_FIRST_TARGET "/proc/self/mpmake"

int mpmake_main(int argc, char **argv);
int mpsh_main(int argc, char **argv);

#endif
