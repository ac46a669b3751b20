#!/bin/bash
# The virtual directory .snapshots gives way to a real entry, and can still be read.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 1 1

# Each runs in a directory of its own that is in the snapshot "old", with a file "file".
# shellcheck disable=SC2016
makers=(
    'mkdir .snapshots' 'mkdir -p .snapshots/old/new' 'echo new >.snapshots' 'mkfifo .snapshots'
    'ln -s file .snapshots' 'ln file .snapshots' 'mv file .snapshots' 'mkdir d && mv -T d .snapshots'
    'python3 -c "import os; os.rename(\"file\", \".snapshots\")"' 'install -d .snapshots' 'cp file .snapshots'
    'rsync -a --mkpath file .snapshots/new/'
)
# These copy the entry .snapshots of $from.
# shellcheck disable=SC2016
copiers=(
    'cp -a $from/. .' 'cp -a $from/.snapshots .' 'cp -a $from/.snapshots $PWD/.snapshots' 'cp -a -t . $from/.snapshots'
    'rsync -a $from/ .' 'rsync -rl --delete-before $from/ $PWD' 'rsync -a $from/.snapshots $PWD/'
    'rsync -a --delete -e $work/shell $from/ host:$PWD' 'rsync -a -e $work/shell host:$from/.snapshots .'
    'rsync -a $from/ . --exclude none' 'rsync -a --link-dest=$mnt/.snapshots/old/$n $from/ .'
    'rsync -a --compare-dest ../.snapshots/old $from/ $PWD'
    'rsync -a --delete-before -e $work/daemon $from/ host::all/$n/'
    'rclone copy -l --config= $from .' 'unzip -q $from.zip' 'git --git-dir=$from.git --work-tree=. checkout-index -a'
    'rsync -a --backup --backup-dir=../$n.backup --link-dest=../.snapshots/old $from/ .'
    '(cd $from && find .snapshots ! -type d | tar -cf - -T -) | tar -xf -'
    'tar -C $from -cf - . | tar -xf -' 'cp -a $from $work/spare && mv $work/spare/.snapshots . && rmdir $work/spare'
)
# These copy the snapshot's file to somewhere below $to.
# shellcheck disable=SC2016
readers=(
    'cp -a .snapshots $to' 'cp -a -t $to .snapshots/' 'cp --parents .snapshots/old/file $to' 'cp -a $PWD/.snapshots/old $to'
    'rsync -a .snapshots $to' 'rsync -aR .snapshots/old/file $to' 'rsync -a $PWD/.snapshots/old/ $to'
    'echo .snapshots/old/file | rsync -a --files-from=- . $to' 'rsync -a -e $work/shell host:$PWD/.snapshots $to'
    'rsync -a --copy-dest=$PWD/.snapshots/old --size-only $work/decoy/ $to' 'tar -cf - .snapshots | tar -C $to -xf -'
    'echo .snapshots/old/file | rsync -a --chown root:root --files-from - . $to'
    '! rsync -acni file .snapshots/old/ | grep . && rsync -acn $PWD/ $PWD/.snapshots/old && cp file $to'
    'rsync -an -e $work/shell $PWD/ host:$PWD/.snapshots/old/ && cp file $to'
    'rm file && rsync -a --size-only --copy-dest=.snapshots/old $work/decoy/file ./ && cp file $to'
    'ln -s .snapshots/old latest && rsync -a --size-only --copy-dest=$PWD/latest $work/decoy/ $to'
    'rsync -a --size-only -e $work/shell --copy-dest=$PWD/latest $work/decoy/ host:$to'
    'rsync -cni file latest/ >$work/changes && [ ! -s $work/changes ] && cp file $to'
    'rm file && ln -s $PWD $work/alias && rsync -a --size-only --copy-dest=$work/alias/.snapshots/old $work/decoy/file $work/alias/ && cp file $to'
    'rm file && rsync -a --size-only -e $work/daemon --copy-dest=/.snapshots/old/$n $work/decoy/file host::all/$n/ && cp file $to'
    'rsync -a -e $work/daemon host::all/$n/.snapshots $to' 'rsync -cn -e $work/shell host:$PWD/file latest/ && cp file $to'
    'rsync -a -e $work/shell --exclude-from=.snapshots/old/file host:$PWD/file $to'
    'echo latest/file | rsync -a -b --suffix .10:00 --files-from=- . $to'
    'rm file && rsync -a --size-only -e $work/daemon --copy-dest=.snapshots/old $work/decoy/file host::all/$n/ && cp file $to'
    'rm file && rsync -a --size-only --copy-dest=latest $work/decoy/file ./ && cp file $to'
    'rm file && rsync -a --size-only -e $work/shell --copy-dest=latest host:$work/decoy/file ./ && cp file $to'
    'mkdir sub && rm file && rsync -a --size-only --copy-dest=sub/../.snapshots/old $work/decoy/file ./ && cp file $to'
    'rclone copy --config= .snapshots $to' 'rclone cat --config= .snapshots >$to/file'
    'git init -q $to/git && git -C $PWD/.snapshots/old --git-dir=$to/git/.git --work-tree=. add file && cp file $to'
    '(cd .snapshots/old && rsync -a . $to)' 'ln -s .snapshots/old link && rsync -a link/ $to'
    'ls -ld .snapshots && rsync .snapshots && cat "$(realpath .snapshots/old/file)" >$to/file'
)

enter_next() {
    cd "$mnt/$((++n))"
    [ "$(cat .snapshots/old/file)" = old ] || fail "the snapshot is not shown"
}

# shellcheck disable=SC2016
printf '#!/bin/sh\nshift\nexec sh -c "$*"\n' >"$work/shell"
printf '#!/bin/sh\nexec rsync --server --daemon --config=%s .\n' "$work/rsyncd.conf" >"$work/daemon"
printf '%s\n' "log file = $work/rsyncd.log" '[all]' "path = $mnt" "uid = $(id -u)" "gid = $(id -g)" \
    'use chroot = no' 'munge symlinks = no' 'read only = no' >"$work/rsyncd.conf"
chmod +x "$work"/{shell,daemon}
mkdir -p "$work"/{directory/.snapshots/old,file,symlink,decoy}
echo new | tee "$work"/{directory/.snapshots/old/other,file/.snapshots,decoy/file} >/dev/null
ln -s nowhere "$work/symlink/.snapshots"
for from in "$work"/{directory,file,symlink}; do
    git init -q --bare "$from.git"
    git -C "$from" --git-dir="$from.git" --work-tree=. add .
    git --git-dir="$from.git" archive -o "$from.zip" "$(git --git-dir="$from.git" write-tree)"
done

up_and_mount
for i in $(seq $((${#makers[@]} + 3 * ${#copiers[@]} + 2))); do
    mkdir "$mnt/$i"
    echo old >"$mnt/$i/file"
done
gabion snapshot create / old >/dev/null
n=0

for command in "${makers[@]}"; do
    enter_next
    eval "$command" && [ -n "$(find . -maxdepth 1 -name .snapshots)" ] || fail "$command"
done
for from in "$work"/{directory,file,symlink}; do
    for command in "${copiers[@]}"; do
        enter_next
        eval "$command" && diff -r --no-dereference "$from/.snapshots" .snapshots || fail "$command, from $from"
    done
done

enter_next
rclone copy --config= "$work/directory/.snapshots" .snapshots || fail "rclone, from the name to the name"
rm -r .snapshots
touch .snapshots

echo "the snapshot is in the parent's directory, and returns with the name"
[ "$(cat "../.snapshots/old/$n/file")" = old ] || fail "the parent does not lead to the snapshot"
rm .snapshots
[ "$(cat .snapshots/old/file)" = old ] || fail "the virtual directory has not returned"

enter_next
for command in "${readers[@]}"; do
    to=$(mktemp -d "$work/to.XXXXXX")
    eval "$command" >/dev/null && [ "$(find "$to" -name file -exec cat {} +)" = old ] || fail "$command"
done
cd /
