# Sourced after machine.sh: emulated hard disks in the numbered bays of a machine. The machine has no
# udev, so the devices are in /disks, where systemd does not wait for it.
#
# shellcheck shell=bash disable=SC2154,SC2317
bays=() # the directory of each bay's disk, for hdd.sh

hdd() {
    HDD_PROGRAM=$work/emulator "$top/tests/bench/hdd.sh" "$@"
}

end_disks() {
    local rc=$? state
    set +e
    [ -z "$container" ] || end_container
    for state in "$work"/*.hdd; do
        hdd down "${state%.hdd}" 2>/dev/null
    done
    (exit $rc)
    cleanup
}
trap end_disks EXIT

device_of() {
    readlink "${bays[$1]}.hdd/loop"
}

plug() {
    cp -a --remove-destination "$(device_of "$1")" "$root/disks/$1"
}

unplug() {
    rm "$root/disks/$1"
}

# new_disk BAY: with an empty filesystem
new_disk() {
    bays[$1]=$(mktemp -d "$work/disk-XXXXXX")
    hdd up "${bays[$1]}"
    umount "${bays[$1]}"
    plug "$1"
}

# kill_disk BAY: it fails every request from now on, and loses half of its unflushed sectors.
kill_disk() {
    hdd set "${bays[$1]}" cut=50
}

# The machine ends, and its disks are then ready for the next boot.
cut_power() {
    local bay device
    for bay in "${!bays[@]}"; do
        kill_disk "$bay"
    done
    end_container
    for bay in "${!bays[@]}"; do
        device=$(device_of "$bay")
        timeout 60 sh -c "while [ -e /sys/fs/ext4/${device##*/} ]; do sleep 0.1; done" || fail "$device stays mounted"
        blockdev --flushbufs "$device"
        hdd set "${bays[$bay]}" power=1
    done
}
