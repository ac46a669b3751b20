#!/bin/bash
# Check that only the state machine and the converters know a feature level below the floor, and
# that few comparisons with the levels up to the floor remain (docs/design/feature-levels.md).
set -eu -o pipefail
cd "$(dirname "$0")/.."

homes='^(common/feature\.h|cluster/meta/op_table\.h|storaged/convert/|storaged/meta/(apply|db|[a-z]+/rows)/)'
n_max=100

declare -A levels
while read -r name _ value; do
    if [[ $value == [0-9]* ]]; then levels[$name]=$value; else levels[$name]=${levels[$value]}; fi
done < <(grep -zoP 'FEATURE_LEVEL_\w+ =\s+\w+' common/feature.h | tr '\n\0' ' \n')
floor=${levels[FEATURE_LEVEL_FLOOR]}

# names_below LEVEL: a pattern for the constants
names_below() {
    local name
    for name in "${!levels[@]}"; do
        [ "${levels[$name]}" -ge "$1" ] || echo "$name"
    done | paste -sd'|'
}

# search GREP-ARGUMENTS...: in the sources of the programs
search() {
    git ls-files -co --exclude-standard '*.c' '*.h' ':!tests' | xargs grep "$@" || true
}

# A level that is compared with a number has escaped the constants.
found=$(search -HnE "\b($(names_below "$floor"))\b|feature_level(\([^()]*\))? *[<>]=? *[0-9]" | grep -vE "$homes" || true)
if [ -n "$found" ]; then
    printf '%s\n  -> nothing is served below FEATURE_LEVEL_FLOOR\n' "$found" >&2
    exit 1
fi

old="($(names_below $((floor + 1))))\b"
n=$(search -hzoP "([<>]=?|[=!]=)\s*$old|$old\s*([<>]|[=!]=)|_(has|check)_level\([^;]*?$old|_is_below\([^;]*?$old" | tr -cd '\0' | wc -c)
echo "$n comparisons with feature levels below $((floor + 1))"
[ "$n" -le $n_max ] || { echo "  -> at most $n_max may remain: state each rule once" >&2 && exit 1; }
