#ifndef PROVISION_PLAIN_H
#define PROVISION_PLAIN_H

/* Splits a line into a NULL-terminated argv that the caller owns. Returns NULL if the line is empty or needs a shell. */
char **plain_words(const char *script);

#endif
