# Completion of pgrun for fish. In ~/.config/fish/config.fish: pgrun completion fish | source
function __pgrun_complete
    set -l program (string replace -r '^~/' $HOME/ -- (commandline -opc)[1])
    command -q -- $program; or return
    set -l before (commandline -pc | string collect)
    set -l word (commandline -tc | string unescape)
    # While it completes, fish shows nothing of what follows the cursor.
    for line in (command $program __complete -- "$before" '' 2>/dev/null </dev/null)
        printf '%s%s\n' "$word" $line
    end
end
complete -c pgrun -f -a '(__pgrun_complete)'
