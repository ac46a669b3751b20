/* The protection of the local directory below a user's unit. Only root can run
 * a barrier (docs/design/units.md), so the directory loses all permissions
 * instead. That lasts through a logout and a reboot. None of this applies to
 * root, whom permissions do not stop. */
#pragma once

/* Seal the directory, if it is empty, the user's own, and no mount point. */
void seal_apply(const char *mountpoint);

/* fusermount3 needs to write to the directory. If that is sealed, lift the seal
 * and return a descriptor for seal_restore(). Otherwise return -1. */
int seal_lift(const char *mountpoint);

/* Also works below a new mount. Closes `dir`, which may be -1. */
void seal_restore(int dir);
