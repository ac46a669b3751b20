#!/bin/bash
# Checks that only cluster/meta/op_table.h lists the ops, and that each function that it
# names has a name of its own.
set -euo pipefail
cd "$(dirname "$0")/.."

product=(cli client cluster common ctl fusefs gateway storaged transfer)

if grep -rn --include='*.[ch]' 'case GABION__OP__BODY_[A-Z]' "${product[@]}" >&2; then
    echo "check-ops: use a trait or a column of cluster/meta/op_table.h instead of a switch" >&2
    exit 1
fi

names=$(grep -E '^(ROW|    )' cluster/meta/op_table.h | grep -oE '\b([a-z_]+\(|(apply|after)_[a-z_]+)' |
    tr -d '(' | sort -u | paste -sd '|')
repeated=$(grep -rhoE --include='*.c' "^[a-z][^(]*[ *]($names)\(" "${product[@]}" |
    sed -E 's/.*[ *]([a-z_]+)\($/\1/' | sort | uniq -d)
if [ -n "$repeated" ]; then
    echo "check-ops: functions of cluster/meta/op_table.h share their names with others: $repeated" >&2
    exit 1
fi
