# bash completion for gabion: commands and options are those that --help lists.
_gabion() {
    local current=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD - 1]} command=${COMP_WORDS[1]} next
    COMPREPLY=()
    case $previous in
    --cluster)
        declare -F _known_hosts_real >/dev/null && _known_hosts_real -- "$current"
        return
        ;;
    --config | --credentials | --data | --from | --key-file | --keys | --source-identity | --to)
        mapfile -t COMPREPLY < <(compgen -f -- "$current")
        return
        ;;
    esac
    if [ "$COMP_CWORD" -eq 1 ]; then
        mapfile -t COMPREPLY < <(compgen -W "$(gabion --help | sed -n 's/^  \([a-z][a-z0-9-]*\) .*/\1/p' | grep -vx gabion)" -- "$current")
    elif [[ $current == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$(gabion "$command" --help 2>/dev/null | grep -o -- '--[a-z-]*' | sort -u)" -- "$current")
    else
        # Subcommands are the words that continue this line in the usage.
        next=$(gabion "$command" --help 2>/dev/null | sed '/^$/q' | grep -F -- "gabion ${COMP_WORDS[*]:1:COMP_CWORD-1} " |
            cut -d' ' -f$((COMP_CWORD + 1)) | grep -x '[[:lower:]][[:lower:]0-9-]*' | uniq)
        if [ -n "$next" ]; then
            mapfile -t COMPREPLY < <(compgen -W "$next" -- "$current")
        else
            compopt -o filenames 2>/dev/null
            mapfile -t COMPREPLY < <(compgen -f -- "$current")
        fi
    fi
}
complete -F _gabion gabion
