complete -c PROGRAM -n '__fish_seen_subcommand_from CLIENT_COMMANDS' -f -a '(PROGRAM QUERY -- (commandline -cp) 2>/dev/null)'
