#!/bin/bash
# scripts/check-c23 reports the older notations. scripts/changed-files ignores their replacement,
# but no change of the code.
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    echo "FAIL: $*" >&2
    exit 1
}

export GIT_CONFIG_GLOBAL=/dev/null
git init -q "$work" 2>/dev/null
cd "$work"
mkdir scripts
cp "$top"/scripts/{check-c23,changed-files,lint-exempt} scripts/
cat >a.c <<'END'
#define FUSE_USE_VERSION 312
#include <fuse.h>

#define LIMIT ((size_t)8) /* not NULL */
#define TEXT  "is NULL"

static bool is_full(void *context, const char *name, size_t n)
{
    (void)context;
    return name != NULL && n > LIMIT;
}
END
git add .
git -c user.name=test -c user.email=test@example.org commit -qm first

! scripts/check-c23 2>.git/said || fail "the older notations pass"
diff - <(sort -t: -k2n .git/said) <<'END' || fail "the report is wrong"
a.c:4: make LIMIT a constexpr or a member of an enum
a.c:9: leave the unused parameter context without a name
a.c:10: write nullptr
END

sed -i 's/^#define LIMIT.*/constexpr size_t LIMIT = 8;/; /(void)/d; s/\*context/*/; s/!= NULL/!= nullptr/' a.c
scripts/check-c23 || fail "the notations of C23 are refused"
[ -z "$(scripts/changed-files HEAD)" ] || fail "the notation counts as a change"

git add a.c
for edit in 's/= 8/= 9/' 's/n >/n >=/' 's/!= nullptr/== nullptr/' 's/size_t n/int n/' '/<fuse.h>/d'; do
    sed -i "$edit" a.c
    [ "$(scripts/changed-files HEAD)" = a.c ] || fail "$edit does not count as a change"
    git checkout -q a.c
done
cp a.c b.c
[ "$(scripts/changed-files HEAD)" = b.c ] || fail "a new file is not listed"
