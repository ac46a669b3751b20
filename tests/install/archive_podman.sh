#!/bin/bash
# Part of archive.sh: the image under Podman and runc. However its arguments are spelled, S3 is open
# and the volumes alone have the data. Needs a network namespace of its own.
#
#   archive_podman.sh IMAGE-FILE EMPTY-DIR
set -eu -o pipefail
work=$2
export GABION_S3_ACCESS_KEY=image-test GABION_S3_SECRET_KEY=secret-of-the-image-test

podman() {
    command podman --root "$work/storage" --runroot "$work/run" --tmpdir "$work/tmp" --network-config-dir "$work/net" \
        --storage-driver vfs --runtime runc --cgroup-manager cgroupfs --events-backend file "$@"
}
trap 'podman rm --all --force --time 0 >/dev/null' EXIT

fail() {
    echo "FAIL: $*" >&2
    podman logs gabion >&2
    exit 1
}

# start ARGUMENT...: of podman run. Its default limits may exceed those of this machine.
start() {
    podman run --detach --name gabion --pull never --network host --log-driver k8s-file \
        --ulimit nofile=4096 --ulimit nproc=4096 --env GABION_S3_ACCESS_KEY --env GABION_S3_SECRET_KEY "$@" >/dev/null
}

await_line() {
    local end=$((SECONDS + 120))
    until [[ $(podman logs gabion 2>&1) == *"$1"* ]]; do
        [ $SECONDS -lt $end ] || fail "no line has '$1'"
        sleep 0.5
    done
}

serve() {
    start "$@"
    await_line 'Gabion is ready'
    [[ $(podman exec gabion gabion s3 user show admin) == *"$GABION_S3_ACCESS_KEY"* ]] || fail "commands do not find the server"
}

discard() {
    podman stop --time 120 gabion >/dev/null
    [ "$(podman wait gabion)" = 0 ] || fail "the server has not stopped cleanly"
    podman rm --volumes gabion >/dev/null
}

# s3 PATH [CURL-OPTION...]: a gateway that listens only on 127.0.0.1 does not reply.
s3() {
    curl --noproxy '*' -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user $GABION_S3_ACCESS_KEY:$GABION_S3_SECRET_KEY \
        --header x-amz-content-sha256:UNSIGNED-PAYLOAD "${@:2}" "http://127.0.0.2:9000/$1"
}

podman load --quiet --input "$1"
image=$(podman images --format '{{.Repository}}:{{.Tag}}')
head -c 2M /dev/urandom >"$work/photo"

echo "server /data"
serve --volume gabion:/data "$image" server /data
s3 photos -X PUT && s3 photos/photo -T "$work/photo" || fail "S3 is closed"
discard
for arguments in '' '/data --s3 0.0.0.0:9000' 'gabion server /data --verbose'; do
    echo "a new container with '$arguments'"
    read -ra words <<<"$arguments"
    serve --volume gabion:/data "$image" "${words[@]}"
    s3 photos/photo | cmp - "$work/photo" || fail "the volume lacks the file"
    discard
done

echo "a forgotten volume"
install -d -o 1000 "$work"/disk{1,2}
start --volume "$work/disk1:/disk1" "$image" /disk1 /disk2
await_line "'/disk2' is inside the container"
[ "$(podman wait gabion)" != 0 ] && [ -z "$(ls -A "$work/disk1")" ] || fail "the start is not refused"
podman rm --volumes gabion >/dev/null

echo "two volumes, an ordinary user, a read-only root and a closed port"
serve --user 1000 --read-only --volume "$work/disk1:/disk1" --volume "$work/disk2:/disk2" "$image" /disk1 /disk2 --s3 127.0.0.1
! s3 photos -X PUT 2>/dev/null || fail "--s3 is ignored"
[[ $(podman exec gabion gabion notify --test) == 'Gabion on '* ]] || fail "the host gets no notification"
discard
