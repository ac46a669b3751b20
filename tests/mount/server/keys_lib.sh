# Sourced by the tests of the keys of `gabion server`.
#
# shellcheck shell=bash disable=SC2034
# shellcheck source=tests/mount/server/server_lib.sh
. "$(dirname "$0")/server_lib.sh" "$@"

state=$work/state/gabion-server/current
reminder='gabion keys confirm'

serve() {
    start "$@" --dashboard no
}

store_encrypted() {
    s3 photos -X PUT
    s3 photos/cat -T "$work/cat" -H 'x-amz-server-side-encryption: AES256'
}

# has_no_secret DISK...: no private key, no data key, and not the secret of the S3 users
has_no_secret() {
    python3 -c 'import pathlib, sys
secrets = [b"PRIVATE KEY", bytes.fromhex(sys.argv[1]), *sys.argv[2].encode().split()]
files = [f for disk in sys.argv[3:] for f in pathlib.Path(disk).rglob("*") if f.is_file() and not f.is_symlink()]
sys.exit(" ".join(str(f) for f in files for data in [f.read_bytes()] if any(s in data for s in secrets)) or None)' \
        "$(gabion s3 user secret | cut -d' ' -f2)" "$(grep -oE '[0-9a-f]{64}' "$state/data.key")" "$@"
}

# has_no_key DIR...: no private key, and no line of a key file
has_no_key() {
    ! grep -rlaE 'PRIVATE KEY|^(# )?[0-9]+ [0-9a-f]{64}$' "$@"
}

has_keys() {
    [ -s "$1/config/data.key" ] && [ ! -L "$1/config/data.key" ]
}

head -c 1M /dev/urandom >"$work/cat"
