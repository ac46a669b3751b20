#!/bin/bash
# Check that includes follow the order of the folders, and that each foreign
# library has one home.
set -eu
cd "$(dirname "$0")/.."
bad=0

# A file may include headers of its own folder and of folders listed before it.
# Folders joined by "+" form one layer, and may include each other.
# A folder in parentheses may be included from there on, and has its own place later.
# Each program builds on the shared folders and on no other program.
shared=(common common/{memory,text,config,terminal,thread,tls,crypto,object,rpc+common/rpc/express+common/rpc/grpc,rpc/path} proto
    cluster/meta+cluster/map+cluster/validate cluster/{calls,identity,time,trash,usage,snapshot,health,conditions})
library=(client/{annotation,ledger,api,meta,cluster,data,file,inode,name,lease,lock,quota,fs,whole,version,snapshot,feed,bulk,handover})
mount=(fusefs/{ops,options,system,process,unit,sleep,echo} fusefs/mount+fusefs/handover fusefs)
gateway=(gateway/{http,protocol,auth,store,access,sts,lock,object,bucket,multipart,lifecycle,events} gateway)
node=(storaged/{state,sql} '(storaged/convert)' storaged/{access,block/segment,block,block/service}
    storaged/{raft/log,raft,raft/rpc,membership,scrub}
    storaged/meta/db+storaged/meta/snapshot/rows+storaged/meta/usage/rows
    storaged/meta/{trash/rows,slots,apply,query,check,shard,session,txn,trash,jobs,usage,feed,planner,snapshot,service}
    storaged/{join,replicas,health,extract,backup,convert} storaged)
commands=(cli cli/{output,admin})
tool=(ctl/{util,host,setup,tree,tree/trash,status,fsck,dashboard,notify,watch}
    ctl/{policy,node,cluster,identity,server,disk} ctl)
transfer=(transfer/{stream,diff,command,apply,snapshot,convert,carry,send,receive,store,archive,extract}
    transfer/replication+transfer/backup transfer/mirror transfer)
# The commands that need the parsers and the decisions of the gateway.
s3_commands=(transfer/{identity,s3,minio})
driver=(csi/{call,store} csi)

sources() {
    git ls-files -co --exclude-standard '*.c' '*.h'
}

# complain FOUND WHY
complain() {
    [ -n "$1" ] || return 0
    printf '%s\n  -> %s\n' "$1" "$2" >&2
    bad=1
}

# layers FOLDER...: from the lowest to the highest
layers() {
    local layer folder allowed=''
    for layer in "$@"; do
        allowed+="${allowed:+|}${layer//+/|}"
        for folder in ${layer//+/ }; do
            complain "$(grep -sHnE '^ *# *include *"' "$folder"/*.[ch] | grep -vE "\"($allowed)/[^/]+\"" || true)" \
                "$folder may include only the folders before it in $0"
        done
    done
}

# forbid FILES-REGEX INCLUDE-REGEX WHY
forbid() {
    complain "$(sources | grep -E "$1" | xargs -r grep -HnE "^ *# *include *[<\"]$2" || true)" "$3"
}

# home INCLUDE-REGEX FILES-REGEX: the only files that may include it.
home() {
    complain "$(sources | grep -vE "$2" | xargs -r grep -HnE "^ *# *include *<$1" || true)" \
        "only $2 may use this library"
}

layers "${shared[@]}" "${library[@]}" "${mount[@]}"
layers "${shared[@]}" "${library[@]}" "${gateway[@]}"
layers "${shared[@]}" "${node[@]}"
layers "${shared[@]}" "${library[@]}" "${commands[@]}" "${tool[@]}"
layers "${shared[@]}" "${library[@]}" "${commands[@]}" "${transfer[@]}"
layers "${shared[@]}" "${library[@]}" "${gateway[@]}" "${commands[@]}" "${tool[@]}" "${transfer[@]}" "${s3_commands[@]}"
layers "${shared[@]}" "${library[@]}" cli "${driver[@]}"
forbid '^csi/' 'client/' 'the driver reaches files only through a mount'
complain "$(sources | grep -vE '^(tests|packaging)/' | xargs dirname | sort -u |
    grep -vxF "$(printf '%s\n' "${shared[@]}" "${library[@]}" "${mount[@]}" \
        "${gateway[@]}" "${node[@]}" "${commands[@]}" "${tool[@]}" "${transfer[@]}" "${s3_commands[@]}" \
        "${driver[@]}" | tr + '\n')" || true)" \
    "add this folder to the order in $0"
forbid '^client/(data|file)/' '(proto|cluster)/' 'the file layer knows no messages'

# Front ends, and the public headers of the client library, include no private one.
public='client/((api|annotation)/[a-z_]+|ledger/(handover_marks|journal_dir|ledger|ledger_journal|saved)'
public+='|bulk/(bulk|bulk_change|bulk_data|changes|gather|inspect|light_client|op_queue|path_cache|tree))\.h'
complain "$(sources | grep -E "^(fusefs/|gateway/|cli/|ctl/|transfer/|$public)" |
    xargs grep -HnE '^ *# *include *"client/' | grep -vE "\"$public\"" || true)" \
    'this header is private to the client library'
complain "$(grep -rnwE 'Gabion__Op|GABION__OP__[A-Z_]+|CALL_SUBMIT|call_submit' cli ctl transfer || true)" \
    'use client/bulk/bulk_change.h instead of raw ops'
complain "$(grep -rnE '\b(mkdir|mknod|symlink|link|unlink|rename|fchown|fchmod)at2?\(' \
    storaged/extract transfer/extract || true)" 'write local trees with common/local_tree.h'

# Only the modules that change or save a file's pending data see inside struct file.
complain "$(sources | grep -vE '^(tests/|client/file/(file(_(change|flush|handover|promise|record|state|write))?|flush_inherited)\.c)' |
    xargs grep -HnF '"client/file/file_impl.h"' || true)" \
    'struct file is opaque here: use file_view.h, file_order.h or file_state.h'

home 'grpc' '^(common/rpc/|tests/)'
home '(jerasure|gf_complete|reed_sol|galois)' '^common/object/ec\.c'
home 'openssl' '^(common/(tls/|crypto/|encoding\.c)|tests/)'
home 'isa-l' '^(common/(checksum|object/ec)\.c|tests/sim/)'
home 'zstd' '^(common/object/compression|cluster/map/map_delta|transfer/stream/frame)\.c'
home 'jansson' '^(cli|csi|ctl|gateway/(auth|access|sts|events)|transfer/(identity|s3|minio)|tests)/'
home 'cjose' '^(gateway/sts/web_token\.c|tests/)'
home 'microhttpd' '^(common/metrics_http\.c|(tests/unit/)?gateway/http/|ctl/dashboard/web_server\.c)'
home 'gnutls' '^gateway/http/exchange\.c'
home 'expat' '^(gateway/protocol/xml_reader|transfer/store/s3_document)\.c'
home 'curl' '^(gateway/events/webhook_client|gateway/sts/issuers|tests/unit/gateway/sts/test_issuers|transfer/store/s3_client)\.c'
home 'minizip' '^transfer/minio/export\.c'
home 'libgfshare' '^ctl/server/vault\.c'
home 'libmount' '^(common/config/mountpoint_line|fusefs/system/netdev)\.c'
home 'systemd' '^(ctl/host/host_service\.c|storaged/(journal|notify_systemd)\.c|fusefs/(system/(manager|manager_unit|scope)|process/syslog_forwarder|sleep/sleep_notice)\.c|tests/sim/)'
home 'fuse' '^(fusefs/|tests/bench/(hdd|limit))'
home 'sqlite3' '^(storaged/block/block_index|storaged/(sql|meta)/|storaged/raft/log/raft_log|tests/)'
home 'raft\.h' '^storaged/raft/'
home 'check\.h' '^tests/'

exit $bad
