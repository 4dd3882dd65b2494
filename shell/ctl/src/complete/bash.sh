
_PROGRAM_with_ctl() {
    if [[ ! ${COMP_WORDS[1]} =~ ^(CLIENT_COMMANDS)$ || $COMP_CWORD -lt 2 ]]; then
        _PROGRAM "$@"
        return
    fi
    local IFS=$'\n' word
    COMPREPLY=()
    while read -r word; do
        COMPREPLY+=("$(printf %q "$word")")
    done < <("${COMP_WORDS[0]}" QUERY -- "${COMP_LINE:0:COMP_POINT}" 2>/dev/null)
    if [[ ${#COMPREPLY[@]} -eq 1 && ${COMPREPLY[0]} == */ ]]; then
        compopt -o nospace
    fi
}
complete -F _PROGRAM_with_ctl -o bashdefault -o default PROGRAM
