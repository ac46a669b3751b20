#!/bin/bash
# Part of archive.sh: `gabion server` starts as an ordinary user, rsync copies a tree in, S3 reads it,
# a disk is replaced, and fsck is clean. Gabion's programs run in ROOT, and the other tools outside.
#
#   archive_server.sh ROOT PREFIX [PREFIX-OF-THE-CLIENT]
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
root=$1 server_bin=$2/bin bin=${3:-$2}/bin
said=$root/tmp/said
access_key=archive-test secret_key=secret-of-the-archive-test
# LD_BIND_NOW: a missing function is an error even if this test does not call it.
enter=(env -i LD_BIND_NOW=1 GABION_CONFIG_DIR=/srv/1/config
    "GABION_S3_ACCESS_KEY=$access_key" "GABION_S3_SECRET_KEY=$secret_key" "$(command -v chroot)")

fail() {
    echo "FAIL: $*" >&2
    tail -n 30 "$said" >&2
    exit 1
}

# run PROGRAM ARGUMENT...
run() {
    "${enter[@]}" "$root" "$bin/$1" "${@:2}"
}

# wait_for_line TEXT: from the last background process
wait_for_line() {
    local end=$((SECONDS + 120))
    until grep -q "^$1" "$said"; do
        kill -0 $! && [ $SECONDS -lt $end ] || fail "no line '$1'"
        sleep 0.1
    done
}

start_server() {
    : >"$said"
    "${enter[@]}" --userspec=1000:1000 "$root" "$server_bin/gabion" server /srv/{1,2,3} "$@" >>"$said" 2>&1 &
    wait_for_line 'Gabion is ready'
}

stop_server() {
    kill $!
    wait $! || fail "the server has exited with $?"
}

s3() {
    curl --noproxy '*' -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user $access_key:$secret_key \
        --header x-amz-content-sha256:UNSIGNED-PAYLOAD "$@"
}

check_tree() {
    s3 --create-dirs --output "$root/tmp/copy/#1" \
        "http://127.0.0.1:9000/tree/{$(find "$root/tmp/tree" -type f -printf '%P\n' | paste -sd,)}"
    diff -r "$root"/tmp/{tree,copy} || fail "S3 returns other data"
    rm -r "$root/tmp/copy"
}

cp -r "$top/docs" "$root/tmp/tree"
head -c 10M /dev/urandom >"$root/tmp/tree/large"
mkdir -p "$root/mnt"
install -d -o 1000 -g 1000 "$root"/srv/{1,2,3}

echo "rsync and S3"
start_server
s3 -X PUT http://127.0.0.1:9000/tree
run gabion-fusefs 127.0.0.1:7700:/ /mnt -o identity=/srv/1/config/admin.pem
rsync -a --fsync "$root/tmp/tree" "$root/mnt/buckets/"
umount "$root/mnt"
check_tree
stop_server

echo "a new disk"
find "$root/srv/2" -mindepth 1 -delete
start_server --replace /srv/2
run gabion repair || fail "repair"
end=$((SECONDS + 120))
until status=$(run gabion status); do
    [ $SECONDS -lt $end ] || fail "the cluster is not healthy: $status"
    sleep 0.5
done
(umask 077 && iconv -t UTF-16 "$root/srv/1/config/admin.pem" >"$root/tmp/windows.pem")
run gabion fsck --identity /tmp/windows.pem || fail "fsck"
check_tree
stop_server

[ ! -e "$root/etc/ssl/certs/ca-certificates.crt" ] || exit 0
echo "certificate authorities in the place where Red Hat has them"
bundle=$root/etc/pki/tls/certs/ca-bundle.crt
mkdir -p "${bundle%/*}"
openssl req -x509 -newkey ed25519 -noenc -subj /CN=test -addext subjectAltName=IP:127.0.0.1 \
    -keyout "$root/tmp/key" -out "$bundle" 2>"$said"
sleep infinity | openssl s_server -accept 127.0.0.1:9443 -cert "$bundle" -key "$root/tmp/key" >"$said" 2>&1 &
wait_for_line ACCEPT
env -i AWS_ENDPOINT_URL=https://127.0.0.1:9443 AWS_ACCESS_KEY_ID=$access_key AWS_SECRET_ACCESS_KEY=$secret_key \
    "$(command -v chroot)" "$root" "$bin/gabion" verify s3://backups/home &
wait_for_line 'GET /backups'
