
_PROGRAM_with_ctl() {
    if [[ ${words[2]} != (CLIENT_COMMANDS) || $CURRENT -lt 3 ]]; then
        _PROGRAM "$@"
        return
    fi
    local -a found
    found=("${(@f)$(${words[1]} QUERY -- "${(j: :)words[1,CURRENT]}" 2>/dev/null)}")
    compadd -Q -S '' -- ${found:#}
}
compdef _PROGRAM_with_ctl PROGRAM
