#compdef gabion
# zsh completion for gabion: commands and options are those that --help lists.
local -a words_told
if ((CURRENT == 2)); then
    words_told=(${(f)"$(gabion --help | sed -n 's/^  \([a-z][a-z0-9-]*\)  \{1,\}\(.*\)/\1:\2/p')"})
    _describe command words_told
elif [[ $PREFIX == -* ]]; then
    words_told=(${(fu)"$(gabion $words[2] --help 2>/dev/null | grep -o -- '--[a-z-]*')"})
    compadd -a words_told
elif [[ $words[CURRENT - 1] == --cluster ]]; then
    _hosts
else
    # Subcommands are the words that continue this line in the usage.
    local typed="gabion $words[2,CURRENT-1] "
    words_told=(${(fu)"$(gabion $words[2] --help 2>/dev/null | sed '/^$/q' | grep -F -- $typed |
        cut -d' ' -f$CURRENT | grep -x '[[:lower:]][[:lower:]0-9-]*')"})
    if (($#words_told)); then
        compadd -a words_told
    else
        _files
    fi
fi
