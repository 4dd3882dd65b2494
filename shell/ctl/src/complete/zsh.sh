
_quorate_with_ctl() {
    if [[ ${words[2]} != (CLIENT_COMMANDS) || $CURRENT -lt 3 ]]; then
        _quorate "$@"
        return
    fi
    local -a found
    found=("${(@f)$(${words[1]} ctl complete -- "${(j: :)words[1,CURRENT]}" 2>/dev/null)}")
    compadd -Q -S '' -- ${found:#}
}
compdef _quorate_with_ctl quorate
