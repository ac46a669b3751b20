#compdef gabion
# zsh completion for gabion: commands and options are those that --help lists.
local -a words_told
if ((CURRENT == 2)); then
    words_told=(${(f)"$(gabion --help | sed -n 's/^  \([a-z0-9]\{1,\}\)  \{1,\}\(.*\)/\1:\2/p')"})
    _describe command words_told
elif [[ $PREFIX == -* ]]; then
    words_told=(${(fu)"$(gabion $words[2] --help 2>/dev/null | grep -o -- '--[a-z-]*')"})
    compadd -a words_told
elif [[ $words[2] == (client|cluster|config|disk|identity|mirror|mounts|node|quota|shards|snapshot|trash|volume) ]] && ((CURRENT == 3)); then
    words_told=(${(f)"$(gabion $words[2] --help | sed -n "s/^gabion $words[2] \([a-z]\{1,\}\) .*/\1/p")"})
    compadd -a words_told
elif [[ $words[2] == s3 ]] && ((CURRENT <= 4)); then
    words_told=(${(fu)"$(gabion s3 --help | grep '^gabion s3 ' | cut -d' ' -f$CURRENT)"})
    compadd -a words_told
elif [[ $words[CURRENT - 1] == --cluster ]]; then
    _hosts
else
    _files
fi
