/* A mount as units of systemd, or as a line of /etc/fstab. */
#pragma once

#include <stdio.h>

#include "cli/mount_entries.h"
#include "common/err.h"
#include "ctl/setup/setup.h"

#define SETUP_UNIT_DIR MOUNT_ENTRIES_UNIT_DIR

/* The first line of each unit that the command writes. */
#define SETUP_UNIT_MARK "# Written by 'gabion client setup'.\n"

/* The strings are borrowed, and have passed setup_units_check_text(). */
struct setup_entry {
    enum setup_form form;
    const char *what;
    const char *where;   /* canonical */
    const char *options; /* "" or ",a,b": beside those for booting */
};

/* Check that systemd would take the text literally. `what` names it.
 * Errors: -EINVAL, described in `msg` */
MUST_CHECK int setup_units_check_text(const char *what,
                                      const char *text,
                                      struct errmsg *msg);

/* Check that nothing is mounted on the canonical `where`, or configured for it.
 * Errors, described in `msg`: -EEXIST; -ENAMETOOLONG */
MUST_CHECK int setup_units_check_free(const char *where, struct errmsg *msg);

/* Print the line, or else write, enable and start the units. After a failure no
 * unit remains. Errors: described in `msg` */
MUST_CHECK int setup_units_apply(const struct setup_entry *entry,
                                 FILE *file,
                                 struct errmsg *msg);
