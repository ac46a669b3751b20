#!/bin/bash
# The alert rules and the Grafana dashboard are valid, and use only series that nodes, mounts and
# gateways export. Writes without a node are counted as degraded. The nodes export the conditions
# that status reports.
# shellcheck source=tests/mount/lib.sh
. "$(dirname "$0")/../lib.sh" "$@"
short_form_cluster 6 2

shipped=$top/packaging/monitoring
mount_port=$((port + 10007))
gateway_port=$((port + 10008))
MOUNT_OPTIONS=metrics=127.0.0.1:$mount_port,identity=$identities/admin.pem

promtool check rules "$shipped/alerts.yml"
promtool test rules "$here/alerts_test.yml"
while read -r alert; do
    grep -q "alertname=\"$alert\"" "$here/alerts_test.yml" || fail "$alert has no test"
    grep -q "\`$alert\`" "$top/docs/monitoring.md" || fail "$alert is not in the manual"
done < <(sed -n 's/.*- alert: //p' "$shipped/alerts.yml")

up_and_mount
printf '[webhook unused]\nurl = http://127.0.0.1:%s/\n' "$gateway_port" >"$work/s3.conf"
eval "$(cluster s3 --set-s3 "metrics=127.0.0.1:$gateway_port,config=$work/s3.conf")"
wait_healthy "at the start"

# Some series begin with their first event.
mkdir "$mnt/confidential"
gabion quota set /confidential --bytes 1T --files 1M >/dev/null
gabion send /confidential --to "$work/confidential-backup" >/dev/null
dd if=/dev/urandom of="$mnt/file" bs=1M count=2 conv=fsync status=none
remount
cat "$mnt/file" >/dev/null
dd if=/dev/urandom of="$mnt/other" bs=1M count=2 conv=fsync status=none
! stat "$mnt/none" 2>/dev/null || fail "a file exists that was not created"
curl -s -o /dev/null "$AWS_ENDPOINT_URL/none"

has_all_series() {
    python3 "$helpers/metrics.py" $(seq $((port + 10001)) "$gateway_port") >"$work/series" &&
        python3 "$here/monitoring.py" "$shipped" "$work/series" >"$work/said" 2>&1
}
wait_until 120 has_all_series || fail "$(cat "$work/said")"
! grep confidential "$work/series" || fail "all local users can read these names"

has_inode_number() {
    python3 "$helpers/metrics.py" $(seq $((port + 10001)) "$gateway_port") |
        contains "^$1{.*id=\"$(stat -c %i "$mnt/confidential")\""
}
for metric in gabion_quota_limit_bytes gabion_directory_bytes; do
    wait_until 120 has_inode_number $metric || fail "$metric lacks the inode number"
done

# scripts/reference reads the metrics from the source, so compare its result with what is served.
for served in $(seq $((port + 10001)) "$gateway_port"); do
    curl -fsS --noproxy '*' "http://127.0.0.1:$served/metrics"
done | sed -En 's/^# TYPE (\w+) (\w+)$/- `\1` (\2)/p' | sort -u >"$work/types"
[ -s "$work/types" ] || fail "no metric has a type"
! cut -d: -f1 "$top/docs/reference/metrics.md" | grep -vxFf - "$work/types" || fail "the reference lacks these metrics"

degraded_writes() {
    python3 "$helpers/metrics.py" "$mount_port" | sed -n 's/^gabion_mount_degraded_writes_total //p'
}
before=$(degraded_writes)
cluster stop 6
dd if=/dev/urandom of="$mnt/degraded" bs=1M count=4 conv=fsync status=none
[ $(($(degraded_writes) - before)) -ge 4 ] ||
    fail "4 stripes lack a block, but the count went from $before to $(degraded_writes)"

# has_condition NAME SEVERITY: in the status and in the metric
has_condition() {
    status_shows "('$1', '$2') in [(c['condition'], c['severity']) for c in s['conditions']]" &&
        python3 "$helpers/metrics.py" $(seq $((port + 10001)) $((port + 10005))) >"$work/series" &&
        grep -q "^gabion_cluster_condition{condition=\"$1\",severity=\"$2\".* [1-9]" "$work/series"
}
touch "$mnt"/confidential/{1..9}
gabion quota set /confidential --files 10 >/dev/null
wait_until 120 has_condition quota_files warning || fail "no full quota: $(gabion status)"
wait_until 120 has_condition node_down warning || fail "no node is down: $(gabion status)"
! grep confidential "$work/series" || fail "the metric names the quota's directory"
