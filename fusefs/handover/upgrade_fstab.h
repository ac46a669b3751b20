/* Names the lines of fstab(5) that cannot be mounted together, because they
 * overlap and cannot share a client. Release 0.6.0 has mounted such lines. */
#pragma once

#include <stdio.h>

/* Print a line to `file` for each such pair. Asks no cluster and no mount. */
void upgrade_fstab_check(const char *fstab, FILE *file);
