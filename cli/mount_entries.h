/* The Gabion mounts that /etc/fstab and the administrator's units of systemd
 * configure. Reading them touches no mount. All results are in the arena. */
#pragma once

#include "common/err.h"
#include "common/memory/arena.h"

#define MOUNT_ENTRIES_FSTAB    "/etc/fstab"
#define MOUNT_ENTRIES_UNIT_DIR "/etc/systemd/system/"

struct mount_entry {
    struct mount_entry *next;
    const char *file; /* MOUNT_ENTRIES_FSTAB, or the unit */
    const char *what;
    const char *where; /* without a slash at its end */
    const char *options;
};

/* The first entry, or NULL. Those of fstab come first. */
struct mount_entry *mount_entries_read(struct arena *arena);

/* The identity file that the mount would use, or NULL. It need not exist. */
const char *mount_entry_identity(const struct mount_entry *entry,
                                 struct arena *arena);

/* Get the identity that client.conf sets: a path, "none" or NULL.
 * Errors: those of config_read(), except -ENOENT */
MUST_CHECK int mount_entries_read_conf(struct arena *arena,
                                       const char **ret_identity);

/* The file to which the default identity links, even if that is missing. If it
 * is no link, its own path; NULL if there is none. */
const char *mount_entries_default_identity(struct arena *arena);

/* Whether two paths, which may be NULL, name one identity file. */
bool mount_entries_is_same_file(const char *a, const char *b);
