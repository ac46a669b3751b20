#!/bin/bash
# One disk of `gabion server` yields no key, and no loss that the policy survives loses one.
# shellcheck source=tests/mount/server/keys_lib.sh
. "$(dirname "$0")/keys_lib.sh" "$@"

# yields DISK...: on another machine
yields() {
    rm -rf copies
    mkdir copies
    for disk; do
        mkdir -p "copies/$disk/config"
        cp "$disk/config/vault" "copies/$disk/config/"
    done
    "$build/ctl/gabion" keys export copies/keys "${@/#/copies/}" 2>/dev/null && cmp "$state/data.key" copies/keys/data.key
}

echo "the keys stay on a single disk until the recovery key is confirmed"
serve one
has_keys one && status_has "$reminder" || fail "no reminder: $(gabion status)"
expect_error "$reminder" gabion policy / default,encrypted
gabion keys show >"$work/recovery"
expect_error 'is not the recovery key' gabion keys confirm < <(tr 0-7 1-8 <"$work/recovery")
has_keys one || fail "a wrong key is accepted"
cp -p one/config/data.key{,.damaged}
cp -p one/config/node-1.pem one/node-1/identity.pem
gabion keys confirm <"$work/recovery"
! status_has "$reminder" || fail "the reminder stays"
store_encrypted
has_no_secret one && ! yields one || fail "the disk has a secret"
stop
rm -r "$work/state/gabion-server"
refuses --recovery-key one
serve one --recovery-key "$work/recovery"
has_object && has_no_secret one || fail "the recovery key does not restore the server"
stop

echo "a server that may forget its directory keeps them too, and converts elsewhere"
GABION_CONTAINER=1 serve a b c --policy ec:2+1
has_keys a && status_has "$reminder" || fail "the keys have left the disks"
stop
serve a b c
store_encrypted
has_no_secret a b c && yields a b && yields c a && ! yields b || fail "the server has not converted"
gabion keys export exported one --recovery-key "$work/recovery"
gabion keys export exported a b
cmp "$state/data.key" exported/data.key || fail "an export keeps the keys of another cluster"

echo "a new data key reaches the vaults, and a replaced disk's share is void"
echo "2 $(openssl rand -hex 32)" >>b/config/data.key
wait_until 60 yields a c || fail "the disks lack the new key"
cp "$state/data.key" "$work/keys"
echo "3 $(openssl rand -hex 32)" | tee -a "$work/keys" >b/config/data.key
wait_until 60 cmp -s "$work/keys" "$state/data.key" || fail "a file without the earlier keys has displaced them"
wait_until 60 yields a c || fail "the disks lack the third key"
rival="3 $(openssl rand -hex 32)"
echo "$rival" >b/config/data.key
wait_until 60 grep -qx "# $rival" "$state/data.key" || fail "another key has taken the number: $(cut -c-8 "$state/data.key")"
grep -v '^#' "$state/data.key" | cmp - "$work/keys" || fail "the keys in use have changed"
wait_until 60 yields a c || fail "the disks lack the key that was refused"
sed -i "s/^3 /# 3 /; s/^# $rival/$rival/" "$state/data.key"
wait_until 60 yields a c && grep -qx "$rival" copies/keys/data.key || fail "a key cannot be retired"
grep -qx "# $(tail -n 1 "$work/keys")" copies/keys/data.key || fail "the disks lack the retired key"
stop
mv c old
serve a b c --replace c
yields b c && ! yields old a || fail "no new shares were dealt"
gabion repair >/dev/null
stop

echo "the system disk and a data disk are lost"
rm -r "$work/state/gabion-server"
serve b c
has_object && has_no_secret b c && yields a b || fail "two disks do not restore the server"
stop

echo "--dir gets the files for which the owner has copied links"
cp -a b/config linked
serve a b c --dir linked
[ ! -L linked/authority.pem ] && [ ! -L linked/data.key ] && has_object || fail "--dir lacks the keys"
has_no_key a b c "$work/state" && [ ! -e a/config/vault ] && [ ! -e "$state/recovery.key" ] || fail "keys stay behind"
stop
refuses 'give --dir as at the last start' a b c
cp -p linked/{authority.pem,admin.pem,data.key} a/config/

echo "the keys return if a policy can leave one disk"
serve a b c
! has_keys a || fail "the server has not converted again"
! status_has "$reminder" && ! status_has 'alone yields' || fail "a needless reminder: $(gabion status)"
gabion config set policy copies:3 >/dev/null
wait_until 60 status_has "$reminder" || fail "no reminder: $(gabion status)"
has_keys a && has_keys c && has_object || fail "one disk is not enough"
stop

echo "the disks keep their keys if --dir lacks one, or may be lost"
serve a b c --dir a/config
has_keys b && status_has 'the former copies stay' || fail "only one disk has the keys"
stop
cp -a a/config copied
sed -i '/^2 /d' copied/data.key
serve a b c --dir copied
has_keys a && has_keys c && status_has 'copied/data.key lacks' || fail "a key is erased"

echo "--dir needs no recovery key"
cp a/config/data.key copied/
kill -HUP "${loads[0]}"
wait_until 60 has_no_key a b c "$work/state" >/dev/null || fail "keys stay behind"
gabion policy / default,encrypted
expect_error 'has no recovery key' gabion keys confirm < <(gabion keys show)

echo "a restore on a new server decrypts nothing"
cp "$build/transfer/gabion-transfer" "$work/bin/"
gabion send /buckets --to "$work/disks/backup" --plaintext
stop
serve new
expect_error "$reminder" gabion receive /copy --from "$work/disks/backup"
s3 photos -X PUT
[ "$(s3 photos/cat -T "$work/cat" -H 'x-amz-server-side-encryption: AES256' -w '%{http_code}' 2>/dev/null)" = 400 ] ||
    fail "S3 does not refuse to encrypt"
stop

echo "the server warns while its keys are on one of several data disks"
for dir in p q apart; do mount --mkdir -t tmpfs -o uid=65534 tmpfs "$dir"; done
exposure="the disk of $PWD/home alone yields"
serve p q home --policy copies:2 --s3 no
grep -qF "$exposure" "$log" && status_has "$exposure" || fail "no warning: $(gabion status)"
gabion keys confirm < <(gabion keys show) | contains -F "$exposure" || fail "the confirmation promises too much"
stop
install -d -o 65534 near
cp -p "$state"/{authority.pem,admin.pem,data.key} near/
cp -p near/* apart/
serve p q home --dir near --s3 no
grep -qF "$exposure" "$log" && [ -s p/config/vault ] || fail "--dir on a data disk has the only keys, or no warning"
stop
serve p q home --dir apart --s3 no
! grep -F 'alone yields' "$log" && ! status_has 'alone yields' && has_no_key home "$state/" ||
    fail "the advice does not help: $(gabion status)"
stop

echo "a saved recovery key that --dir has erased needs a successor, also on a new machine"
rm -r "$work/state/gabion-server"
cp -p apart/{authority.pem,admin.pem,data.key} p/config/
serve p q home --s3 no
status_has 'the recovery key has changed' || fail "no reminder: $(gabion status)"
gabion keys confirm < <(gabion keys show) >/dev/null
! status_has "$reminder" || fail "the reminder stays"
stop
umount p q apart
loads=()
