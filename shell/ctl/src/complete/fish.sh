complete -c quorate -n '__fish_seen_subcommand_from CLIENT_COMMANDS' -f -a '(quorate ctl complete -- (commandline -cp) 2>/dev/null)'
