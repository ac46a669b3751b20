#!/bin/bash
# Gabion builds with conda-forge's current gRPC, and then passes the tests of what it expects of that library.
# A cluster of that build uses express connections, and its nodes find nothing to warn of.
#
#   newer_grpc.sh BUILD-FOLDER
#
# Needs the network and micromamba.
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
dir=$(realpath "${1:?usage: $0 BUILD-FOLDER}")/newer-grpc

if ! command -v micromamba >/dev/null; then
    echo "SKIP: needs micromamba, for conda-forge's gRPC"
    exit 77
fi
[ -d "$dir/conda" ] || micromamba create --quiet --yes --prefix "$dir/conda" --override-channels --channel conda-forge libgrpc

# Only gRPC and Abseil come from there. They bring their own OpenSSL and C++ library, which the programs then share.
mkdir -p "$dir"/{include,lib/pkgconfig}
ln -sfn "$dir"/conda/include/{grpc,absl} "$dir/include"
ln -sfn "$dir"/conda/lib/lib{grpc,gpr,absl_*,ssl,crypto,stdc++,gcc_s}.so* "$dir/lib"
for file in "$dir"/conda/lib/pkgconfig/absl_*.pc; do
    sed "s#$dir/conda#$dir#" "$file" >"$dir/lib/pkgconfig/${file##*/}"
done
export CPPFLAGS="-isystem $dir/include" PKG_CONFIG_PATH=$dir/lib/pkgconfig LIBRARY_PATH=$dir/lib
export LDFLAGS="-L$dir/lib -Wl,-rpath,$dir/lib:$dir/conda/lib -Wl,--disable-new-dtags"
[ -e "$dir/build/build.ninja" ] || CC=$("$top/scripts/compiler") meson setup "$dir/build" "$top" --buildtype=plain -Dtests=true >/dev/null
units=(rpc_grpc express rpc_stream)
ninja -C "$dir/build" --quiet storaged/gabion-storaged fusefs/gabion-fusefs ctl/gabion "${units[@]/#/tests/unit/test_}"
ldd "$dir/build/storaged/gabion-storaged" | grep -F "$dir/lib/libgrpc.so"

for unit in "${units[@]}"; do
    CK_TIMEOUT_MULTIPLIER=5 "$top/tests/isolate.sh" "$dir/build/tests/unit/test_$unit"
done
"$top/tests/isolate.sh" "$top/tests/mount/cluster/express_switch.sh" "$dir/build"
