# bash completion for gabion: commands and options are those that --help lists.
_gabion() {
    local current=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD - 1]} command=${COMP_WORDS[1]}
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
        mapfile -t COMPREPLY < <(compgen -W "$(gabion --help | sed -n 's/^  \([a-z0-9]\{1,\}\) .*/\1/p' | grep -vx gabion)" -- "$current")
    elif [[ $current == -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$(gabion "$command" --help 2>/dev/null | grep -o -- '--[a-z-]*' | sort -u)" -- "$current")
    elif [[ $command =~ ^(client|cluster|config|disk|identity|mirror|mounts|node|quota|shards|snapshot|trash|volume)$ ]] && [ "$COMP_CWORD" -eq 2 ]; then
        mapfile -t COMPREPLY < <(compgen -W "$(gabion "$command" --help | sed -n "s/^gabion $command \([a-z]\{1,\}\) .*/\1/p")" -- "$current")
    elif [ "$command" = s3 ] && [ "$COMP_CWORD" -le 3 ]; then
        mapfile -t COMPREPLY < <(compgen -W "$(gabion s3 --help | grep '^gabion s3 ' | cut -d' ' -f$((COMP_CWORD + 1)) | sort -u)" -- "$current")
    elif [[ $command =~ ^(policy|disk|extract|backup|restore|du|identity|mirror|quota|receive|send|snapshot|trash|verify|volume)$ ]]; then
        compopt -o filenames 2>/dev/null
        mapfile -t COMPREPLY < <(compgen -f -- "$current")
    fi
}
complete -F _gabion gabion
