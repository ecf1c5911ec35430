#define _GNU_SOURCE
#include "terminal.h"

#include <stdarg.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

static struct termios terminal_before;
static bool terminal_raw;

/* Another user can choose the names in a shared directory, and a terminal would obey their escape sequences. */
static void escape_controls(const char *text, char *escaped) {
  for (const unsigned char *at = (const unsigned char *)text; *at != '\0'; at++) {
    const bool is_c1 = at[0] == 0xc2 && at[1] >= 0x80 && at[1] <= 0x9f;
    if (is_c1) at++;
    if (is_c1 || *at == 0x7f || (*at < ' ' && *at != '\n' && *at != '\t')) escaped += sprintf(escaped, "\\u%04x", *at);
    else *escaped++ = (char)*at;
  }
  *escaped = '\0';
}

void say(const char *format, ...) {
  char text[4096], escaped[6 * sizeof text];
  va_list arguments;
  va_start(arguments, format);
  vsnprintf(text, sizeof text, format, arguments);
  va_end(arguments);
  escape_controls(text, escaped);
  /* A terminal in raw mode needs CR LF to end a line. */
  dprintf(STDERR_FILENO, "mexec: %s%s", escaped, terminal_raw ? "\r\n" : "\n");
}

void terminal_restore(void) {
  if (!terminal_raw) return;
  terminal_raw = false;
  tcsetattr(STDIN_FILENO, TCSADRAIN, &terminal_before);
}

void terminal_remember(void) { tcgetattr(STDIN_FILENO, &terminal_before); }

void terminal_make_raw(void) {
  struct termios raw = terminal_before;
  cfmakeraw(&raw);
  terminal_raw = tcsetattr(STDIN_FILENO, TCSADRAIN, &raw) == 0;
}

bool terminal_is_raw(void) { return terminal_raw; }

bool terminal_is_ours(void) { return tcgetpgrp(STDIN_FILENO) == getpgrp(); }

void terminal_add_window(struct buffer *words) {
  struct winsize size = {0};
  if (ioctl(STDIN_FILENO, TIOCGWINSZ, &size) != 0 && ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0) size.ws_row = 24, size.ws_col = 80;
  buffer_add16(words, size.ws_row);
  buffer_add16(words, size.ws_col);
  buffer_add16(words, size.ws_xpixel);
  buffer_add16(words, size.ws_ypixel);
}

void terminal_add(struct buffer *words) {
  terminal_add_window(words);
  struct termios modes;
  const bool known = tcgetattr(STDIN_FILENO, &modes) == 0;
  buffer_add32(words, known ? modes.c_iflag : 0);
  buffer_add32(words, known ? modes.c_oflag : 0);
  buffer_add32(words, known ? modes.c_cflag : 0);
  buffer_add32(words, known ? modes.c_lflag : 0);
  buffer_add32(words, known ? NCCS : 0);
  for (int i = 0; known && i < NCCS; i++) buffer_add8(words, modes.c_cc[i]);
}
