/* The changes that mounts of this machine have left unsaved. */
#pragma once

#include <stdio.h>

/* Print a warning for each journal of this user that waits for a mount. */
void status_journals_print(FILE *file);
