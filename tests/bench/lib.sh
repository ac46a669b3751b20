# Sourced by the benchmarks that stream through a mount, in place of mount/lib.sh.
#
# shellcheck shell=bash source=tests/mount/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../mount/lib.sh" "$@"

# Processor time that the cluster and its mount have had, in ticks.
ticks() {
    local pid
    for pid in $(cluster pids); do
        sed 's/.*) //' "/proc/$pid/stat"
    done | awk '{ sum += $12 + $13 } END { print sum }'
}

mib=1024 # that are written and read

# cost COMMAND...: processor seconds for a GiB, on the side of Gabion
cost() {
    local before
    before=$(ticks)
    "$@" 2>"$work/said" || fail "$(cat "$work/said")"
    awk -v ticks=$(($(ticks) - before)) -v hz="$(getconf CLK_TCK)" -v mib=$mib 'BEGIN { printf "%.2f", ticks / hz * 1024 / mib }'
}

# s3 CURL-ARGUMENT...: signed requests, with the settings that `cluster s3` prints
s3() {
    curl -fsS --fail-early --no-progress-meter --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 \
        -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"
}

# note KIND FIGURE...: of one round; two kinds take turns
note() {
    echo "$*" | tee -a "$work/figures"
}

# compare NAME...: for each of the figures, so named, the median and the range of both
# kinds, and of their ratio round by round.
compare() {
    python3 - "$work/figures" "$@" <<'END'
import statistics
import sys


def spread(values):
    return f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})"


rows = [line.split() for line in open(sys.argv[1])]
for i, name in enumerate(sys.argv[2:], 1):
    first, second = ([float(row[i]) for row in rows[turn::2]] for turn in (0, 1))
    ratios = [b / a for a, b in zip(first, second)]
    print(f"{name}: {rows[0][0]} {spread(first)}, {rows[1][0]} {spread(second)}, ratio {spread(ratios)}")
END
}
