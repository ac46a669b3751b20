#!/bin/bash
# Boot one of Debian's kernels under QEMU, until it powers off. The console is the standard output.
#
#   guest.sh LINUX DISK CONTROL [TAP]
#
# LINUX is a name of kernels.bash, and DISK an image of ext4. guest_init.sh explains what the guest
# makes of that and of the folder CONTROL. It has a network only if TAP names a device.
set -eu -o pipefail
top=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/install/kernels.bash
. "$top/tests/install/kernels.bash"
control=${3:?usage: guest.sh LINUX DISK CONTROL [TAP]}
folder=$(kernel_folder "$1")
machine=$(kernel_machine "$1")
has_kernel "$1" || {
    echo "there is no Linux $1; run scripts/setup kernels $1" >&2
    exit 1
}

mkdir "$control/initrd"
cp -r "$folder"/{busybox,modules} "$control/initrd"
install "$top/tests/install/guest_init.sh" "$control/initrd/init"
(cd "$control/initrd" && find . | cpio --quiet -o -H newc) >"$control/initrd.cpio"
mkfifo "$control"/commands.{in,out}

# Some hosts have a /dev/kvm that runs only kernels made for it, such as that of PVM, and QEMU then stops without exiting.
# The trial boots without a root, so a kernel that runs to its end says so within a second or two.
# A failure can take the whole timeout, so it is remembered until this machine reboots.
kvm_runs_kernel() {
    local line output qemu boot_id=/proc/sys/kernel/random/boot_id
    [ "$machine" = "$(uname -m)" ] && [ -w /dev/kvm ] && ! grep -qsxFf $boot_id "$folder/no-kvm" || return 1
    exec {output}< <(exec timeout 30 "qemu-system-$machine" "${options[@]}" -accel kvm -cpu host -m 512M -nodefaults -display none \
        -no-reboot -serial stdio -kernel "$folder/linux" -append "console=$console quiet panic=-1" </dev/null 2>&1)
    qemu=$!
    line=$(grep -a -m1 -E 'Unable to mount root|KVM internal error' <&"$output") || true
    kill "$qemu" 2>/dev/null || true
    exec {output}<&-
    [[ $line != *'Unable to mount root'* ]] || return 0
    cat $boot_id >"$folder/no-kvm"
    return 1
}

case $machine in
x86_64) options=(-machine pc) model=Westmere,+rdrand console=ttyS0 ;;
aarch64) options=(-machine virt) model=cortex-a72 console=ttyAMA0 ;;
esac
if kvm_runs_kernel; then
    options+=(-accel kvm -cpu host -smp 2)
elif [ $# -gt 3 ]; then
    options+=(-accel tcg -cpu "$model")
else
    # While the guest is busy, its clock counts instructions, so a loaded host causes no timeouts.
    # A guest with a network cannot have that, because its clock must keep up with those of its peers.
    options+=(-accel tcg -cpu "$model" -icount shift=0)
fi
[ $# -eq 3 ] || options+=(-netdev "tap,id=net,ifname=$4,script=no,downscript=no" -device "virtio-net-pci,netdev=net,romfile=")
# Without udev, systemd would wait for the device of a getty. There is no module for binfmt_misc. The last line saves time.
parameters="console=$console quiet panic=-1 printk.time=1 no_timer_check net.ifnames=0 systemd.getty_auto=0
    systemd.mask=systemd-binfmt.service
    mitigations=off cryptomgr.notests pci=noacpi rodata=off init_on_alloc=0 norandmaps systemd.condition-needs-update=0"

unset MALLOC_PERTURB_ # meson sets it, and it slows QEMU
exec "qemu-system-$machine" "${options[@]}" -m 3G -nodefaults -display none -no-reboot -serial stdio \
    -kernel "$folder/linux" -initrd "$control/initrd.cpio" -append "${parameters//$'\n'/}" \
    -drive "file=$2,format=raw,if=virtio,cache=unsafe" \
    -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap \
    -virtfs "local,path=$control,mount_tag=control,security_model=none" \
    -chardev "pipe,id=commands,path=$control/commands" -device virtio-serial-pci -device virtserialport,chardev=commands \
    </dev/null
