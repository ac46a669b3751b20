#!/bin/bash
# Nothing enters an encrypted directory as plaintext: by a move, a rollback, a restore or a stream, in one shard or across shards.
# In the long form, a mount of 0.6.0 moves files in too.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 4
mounts_need dir_placement=spread
up_and_mount
cd "$mnt"

encrypt() {
    local path
    for path; do
        "$build/ctl/gabion" policy "$path" default,encrypted
    done
}

# All of these trees is encrypted, and no tree is empty.
expect_encrypted() {
    local path found
    for path in "${@:2}"; do
        [ -n "$(find "$path" -type f)" ] || fail "$1: $path has no file"
    done
    found=$(getfattr -R -P -n gabion.policy "${@:2}" | paste - - - | grep -v ',encrypted' | cut -f 1 | xargs || true)
    [ -z "$found" ] || fail "$1: these are not encrypted: $found"
}

rename() {
    python3 -c 'import os, sys
try:
    os.rename(*sys.argv[1:])
except OSError as error:
    sys.exit(error.strerror)' "$@"
}

# Several directories, so that some are in other shards than their files.
places=(a b c d)

echo "a directory that was encrypted without its contents"
mkdir -p vault other half/deep whole
echo text >half/deep/file
encrypt vault other half half/deep whole
mkdir whole/deep
echo text >whole/deep/file
expect_error "Invalid cross-device link" rename half vault/half
expect_error "Invalid cross-device link" rename half/deep vault/deep
mkdir half/inner
rename half/deep half/inner/deep
rename whole vault/whole
rename vault/whole other/whole
mv half vault/
expect_encrypted mv vault other

echo "a rollback"
for place in "${places[@]}"; do
    mkdir -p "undo/$place/folder/deep" "undo/out-$place"
    echo old | tee "undo/$place"/{moved,linked,replaced,folder/deep/file} >"undo/$place/written"
    ln "undo/$place/linked" "undo/out-$place"
done
gabion snapshot create /undo before >/dev/null
for place in "${places[@]}"; do
    mv "undo/$place"/{moved,replaced,folder} "undo/out-$place"
    rm "undo/$place/linked"
    echo new >"undo/$place/written"
    encrypt "undo/$place"
    echo new >"undo/$place/replaced"
done
gabion snapshot rollback /undo@before >/dev/null
expect_encrypted rollback "${places[@]/#/undo/}"
[ "$(find "${places[@]/#/undo/}" -type f -exec cat {} + | uniq -c | xargs)" = "20 old" ] || fail "the rollback has returned other data"

echo "a restore from a snapshot and from the trash"
gabion snapshot restore /undo/a@before /vault/restored >/dev/null
mkdir -p bin/tree/kept/folder "${places[@]/#/bin/}"
gabion trash set /bin --keep 1d >/dev/null
echo old >bin/tree/kept/folder/file
rm -r bin/tree/kept/folder
gabion trash restore /bin/tree --to /vault/tree >/dev/null
expect_encrypted restore vault
for place in "${places[@]}"; do
    echo old | tee "bin/$place/file" >"bin/tree/$place"
    ln "bin/tree/$place" "bin/$place/link"
done
rm bin/?/{file,link}
encrypt "${places[@]/#/bin/}"
sync "${places[@]/#/bin/}"
gabion trash restore /bin >/dev/null
[ "$(cat bin/?/{file,link} | uniq -c | xargs)" = "8 old" ] || fail "the trash has returned: $(ls -R bin)"
expect_encrypted trash "${places[@]/#/bin/}"

echo "an incremental stream"
for place in "${places[@]}"; do
    mkdir -p "source/$place" "source/out-$place/folder/deep"
    echo old | tee "source/out-$place"/{moved,linked,folder/{deep/file,idle}} >"source/$place/written"
done
gabion snapshot create /source one >/dev/null
gabion send /source@one | gabion receive /copy >/dev/null
encrypt "${places[@]/#/copy/}"
for place in "${places[@]}"; do
    mv "source/out-$place"/{moved,folder} "source/$place"
    ln "source/out-$place/linked" "source/$place"
    echo new | tee -a "source/$place"/{moved,linked,written,folder/deep/{file,new}} >/dev/null
done
gabion snapshot create /source two >/dev/null
gabion send /source@two --since one | gabion receive /copy --force >/dev/null
expect_encrypted receive "${places[@]/#/copy/}"
diff -r source copy

if is_long_form || [ -n "${GABION_PREVIOUS_BUILD:-}" ]; then
    echo "a mount that checks nothing"
    # shellcheck source=tests/mount/previous.bash
    . "$helpers/previous.bash" 0.6.0
    mkdir "$work/old"
    "$old/fusefs/gabion-fusefs" "127.0.0.1:$((port + 1)):/" "$work/old" -o "${own_client%nosharecache}dir_placement=spread"
    cd "$work/old"
    for place in "${places[@]}"; do
        mkdir -p "into-$place" "from-$place/folder"
        encrypt "into-$place"
        touch "into-$place/replaced"
        for i in {1..10}; do
            echo old | tee "from-$place"/{moved,linked}"$i" >"from-$place/replacing"
            mv "from-$place/moved$i" "into-$place"
            mv "from-$place/replacing" "into-$place/replaced"
            ln "from-$place/linked$i" "into-$place"
        done
        expect_error "Invalid cross-device link" rename "from-$place/folder" "into-$place/folder"
    done
    sync .
    cd "$mnt"
    expect_encrypted "an older mount" "${places[@]/#/into-}"
    [ "$(cat into-*/* | uniq -c | xargs)" = "84 old" ] || fail "the moves of an older mount are lost"
    fusermount3 -u "$work/old"
fi
cd /
gabion fsck >"$work/fsck" || fail "fsck: $(cat "$work/fsck")"
