# Bash completion for mexec and mpmake. The options come from --help; other words complete as file names.
_provision_jobs() {
    local words
    if [[ $3 == --run ]]; then
        mapfile -t COMPREPLY < <(compgen -c -- "$2")
        return
    elif [[ $3 == --architecture ]]; then
        words="amd64 arm64 any"
    elif [[ $2 == -* ]]; then
        words=$("$1" --help 2>/dev/null | grep -oE -- '--[a-z][a-z-]+' | sort -u)
    else
        return
    fi
    mapfile -t COMPREPLY < <(compgen -W "$words" -- "$2")
}
complete -o bashdefault -o default -F _provision_jobs mexec mpmake
