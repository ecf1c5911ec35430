/* Finds the variables that select programs, libraries or data on this machine. */
#define _GNU_SOURCE
#include <string.h>
#include <unistd.h>

#include "ties.h"

/* Logins, terminals, desktops and the tools that start jobs set these for every command, whether it needs them or not. */
static const char session_variables[] =
    "_ HOME PWD OLDPWD SHELL MAIL MAILPATH MOTD_SHOWN HIST* PS1 PS2 PS4 PROMPT* BASH_FUNC_* INPUTRC ZDOTDIR ZSH FPATH CDPATH "
    "SSH_* SUDO_* GPG_* KRB5CCNAME XDG_* DBUS_* SYSTEMD_* CREDENTIALS_DIRECTORY MEMORY_PRESSURE_* SHELL_* DEBUGINFOD_* "
    "*EDITOR VISUAL *PAGER BROWSER LESS* LS_COLORS MANPATH INFOPATH *ASKPASS "
    "TERM* TMUX* STY BYOBU_* KITTY_* KONSOLE_* ALACRITTY_* WEZTERM_* GHOSTTY_* VSCODE_* VIM* NVIM* MYVIMRC "
    "DISPLAY WAYLAND_* XAUTHORITY ICEAUTHORITY XCURSOR_* SESSION_MANAGER DESKTOP_* DEFAULTS_PATH MANDATORY_PATH GNOME_* GIO_* GTK* KDE_* "
    "MODULEPATH* MODULESHOME MODULES_* __MODULES_* LMOD_* _LMFILES_ SSL_CERT_* *_CA_BUNDLE *_CA_CERTS "
    "MAKEFLAGS MFLAGS MAKEOVERRIDES MAKE_TERM* CARGO_MAKEFLAGS PARALLEL* MPMAKE_* PROVISION_*";

static const char program_variables[] = "CC CXX CPP FC F77 AS LD AR RUSTC PYTHON PERL";

bool is_session_variable(const char *name) { return is_listed(session_variables, name); }

static void take_variable(struct ties *ties, const char *name, const char *value) {
  char path[PATH_MAX];
  if (is_listed("*FLAGS *_OPTIONS *_OPTS", name)) tie_native_options(ties, value);
  if (is_listed("*_FD *_FILENO", name)) tie_descriptor_number(ties, value);
  if (strcmp(name, "PATH") == 0) {
    if (ties->runs_other) tie_search_path(ties);
  } else if (is_listed(program_variables, name)) {
    if (ties->runs_other) tie_script(ties, value);
  } else if (is_temporary_variable(name)) {
    /* Programs keep only private files there, so any directory at that path will do. */
    if (join_path(ties->script.scope.directories[0], value, path)) tie_resolved(ties, TIE_SAME, path);
  } else if (strcmp(name, "LD_PRELOAD") == 0 && value[strspn(value, UNKNOWN_TEXT)] != '\0' && strchr(value, '/') == NULL) {
    tie_stay(ties, "the loader finds %s among the libraries of this machine", value);
  } else if ((strchr(value, '/') != NULL || strncmp(value, "..", 2) == 0) && !is_session_variable(name)) {
    if (descriptor_in_path(value) >= 0) tie_stay(ties, "descriptor %d is open only on this machine", descriptor_in_path(value));
    tie_paths_inside(ties, value);
  }
}

void tie_assignment(struct ties *ties, const char *name, const char *value) {
  const bool was_variable = ties->in_variable;
  ties->in_variable = true;
  take_variable(ties, name, value);
  ties->in_variable = was_variable;
}

void tie_environment(struct ties *ties) {
  char name[128];
  ties->source = name;
  for (char **each = ties->script.environment; *each != NULL; each++) {
    const char *equals = strchr(*each, '=');
    if (equals == NULL) continue;
    snprintf(name, sizeof name, "%.*s", (int)(equals - *each), *each);
    tie_assignment(ties, name, equals + 1);
  }
  ties->source = NULL;
}
