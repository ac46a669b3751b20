#!/bin/bash
# A real MinIO is moved by the commands of docs/minio.md, and both servers then authorize alike.
#
#   from_minio.sh BUILD-FOLDER
#
# Needs minio and mc, or the network and micromamba.
if ! command -v minio >/dev/null; then
    if ! command -v micromamba >/dev/null; then
        echo "SKIP: needs MinIO, or micromamba for conda-forge's"
        exit 77
    fi
    conda=$(realpath "${1:?usage: $0 BUILD-FOLDER}")/minio
    [ -d "$conda" ] || micromamba create --quiet --yes --prefix "$conda" --override-channels --channel conda-forge \
        minio-server minio-client || exit 1
    PATH=$PATH:$conda/bin
fi
# shellcheck source=tests/mount/server/server_lib.sh
. "$(dirname "$0")/server_lib.sh" "$@"

export MINIO_ROOT_USER=$GABION_S3_ACCESS_KEY MINIO_ROOT_PASSWORD=$GABION_S3_SECRET_KEY
export MINIO_UPDATE=off MINIO_BROWSER=off MC_CONFIG_DIR=$work/mc no_proxy='*'
start disk --s3 :9100 --dashboard no
minio server --address 127.0.0.1:9000 --certs-dir "$work/certs" "$work/minio" >"$work/minio.log" 2>&1 &
loads+=($!)
wait_until 120 curl -fs http://127.0.0.1:9000/minio/health/cluster || fail "MinIO does not start: $(cat "$work/minio.log")"

unset GABION_CLUSTER GABION_IDENTITY
PATH=$build/ctl:$PATH GABION_CONFIG_DIR=$PWD/disk/config GABION_BUILD=$build GABION_S3_MOUNT=$mnt \
    GABION_S3_ENDPOINTS=http://127.0.0.1:9000,http://127.0.0.1:9100 python3 -B "$top/tests/s3/${MINIO_TEST:-from_minio}.py"
kill "${loads[1]}"
wait "${loads[1]}" || true
stop
