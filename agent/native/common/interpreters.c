#include "interpreters.h"

#include <string.h>

#include "words.h"

static const char interpreters[] = "python* pypy* perl* ruby* R Rscript julia node php* lua* tclsh* octave* gnuplot csh tcsh fish";

bool is_interpreter(const char *name) { return is_listed(interpreters, name); }

const char *source_of(char **words, const char *input) {
  const char *name = last_part(words[0]);
  const bool takes_option = is_listed("awk gawk mawk sed", name), is_java = strcmp(name, "java") == 0;
  if (!takes_option && !is_java && !is_interpreter(name)) return NULL;
  for (words++; *words != NULL; words++) {
    const char *word = *words;
    if (is_java ? is_listed("*.jar *.java", word) && strchr(word, ':') == NULL : strcmp(words[-1], "-f") == 0 && word[0] != '-') return word;
    if (is_java && word[0] != '-' && words[-1][0] != '-') break;
    if (takes_option || is_java) continue;
    if (strncmp(word, "--file=", 7) == 0) return word + 7;
    const bool is_short = word[0] == '-' && word[1] != '-' && strlen(word) <= 5;
    if (is_listed("- -r --eval", word) || (is_short && is_listed(name[0] == 'p' && name[1] == 'y' ? "*c *m" : "*e *E", word))) return NULL;
    if (word[0] != '-' && !is_listed("CMD BATCH", word) && !is_listed("-W -X -I -t -p --threads", words[-1])) return word;
  }
  return takes_option || is_java ? NULL : input;
}
