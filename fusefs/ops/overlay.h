/* Keeps overlayfs from using TMPFILE on the kernels where that breaks it.
 *
 * As it is mounted, overlayfs tests for TMPFILE (ovl_make_workdir()), and then
 * uses it to copy files up. Without the fix "ovl: use linked upper dentry in
 * copy-up tmpfile", it keeps the nameless entry of such a file, and fails with
 * ESTALE when it revalidates that. After a refusal it uses temporary names, and
 * the overlay has no O_TMPFILE itself. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

/* Whether a kernel with this release, as of uname(2), is known to have the fix
 * and to offer O_TMPFILE in overlays. */
bool overlay_has_tmpfile(const char *release);

/* Whether a TMPFILE of this thread is that test, and must fail. */
bool overlay_must_refuse(uint32_t tid, mode_t mode, int flags);
