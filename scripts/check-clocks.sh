#!/bin/bash
# Check that scripts/wall-clock-readers lists every file that reads the wall clock, and that no
# code waits for a time of that clock.
set -eu -o pipefail
cd "$(dirname "$0")/.."

list=scripts/wall-clock-readers
readers='\b(clock_(real|local)_ns|time\((nullptr|NULL|0|&)|gettimeofday|timespec_get|X509_(gmtime_adj|cmp_current_time))|CLOCK_REALTIME'
waits='\b(pthread_[a-z_]*timed[a-z_]*|sem_timedwait|cnd_timedwait|mtx_timedlock)\('
bad=0

# users REGEX: the files of the programs that match
users() {
    grep -rlE --include='*.c' --include='*.cc' "$1" cli client cluster common csi ctl fusefs gateway proto storaged transfer
}

for file in $(users "$readers"); do
    if ! grep -qxF "$file" $list; then
        echo "$file reads the wall clock: list it in $list" >&2
        bad=1
    fi
done
for file in $(users "$waits"); do
    if [ "$file" != common/clock.c ]; then
        echo "$file has a timed wait: use those of common/clock.h" >&2
        bad=1
    fi
done
exit $bad
