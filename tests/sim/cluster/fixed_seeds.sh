#!/bin/bash
# fixed_seeds.sh BUILD: the runs of the file `seeds`, one at a time, because other tests run beside them.
set -u
here=$(dirname "$0")
status=0
while read -a arguments; do # a backslash continues a line
    if [ "${arguments[0]}" = long ]; then
        [ -n "${GABION_TEST_LONG:-}" ] || continue
        arguments=("${arguments[@]:1}")
    fi
    pinned=(--set=run.tolerant=0 --set=fault.requests=0 --set=run.classes=0 --set=audit.trials=0
        --set=admin.slow_repair=0 --set=fault.distance=0 --set=admin.zones=0 --set=admin.upgrade=0
        --set=server.late_maps=0)
    [ "${arguments[0]}" != unpinned ] || pinned=() arguments=("${arguments[@]:1}")
    "$here/../../../scripts/simulate" --build "$1" --jobs 1 --no-reduce --counts "${pinned[@]}" "${arguments[@]}" | grep -v '^ '
    [ "${PIPESTATUS[0]}" -eq 0 ] || status=1
done < <(grep '^[^#]' "$here/seeds")
exit $status
