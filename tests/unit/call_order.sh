#!/bin/bash
# call_order.sh LIBRARY FOLDER: each file in the folder's meson.build calls only those before it.
set -eu -o pipefail

sed -En "s/^  '(.*\.c)',$/\1/p" "$2/meson.build" | while read -r file; do
    nm -gP "$1.p/${2##*/}_$file.o" | sed "s/^/$file /"
done | awk '
    $3 == "U" { caller[$2] = $1 }
    $3 == "T" && $2 in caller { print "FAIL: " caller[$2] " calls " $2 "() of the later " $1; bad = 1 }
    END { exit bad || NR == 0 }'
