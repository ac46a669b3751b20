/* Reads every directory, file and snapshot through a new mount. It needs no
 * model of the content, and leaves that to the product's checksums. */
#pragma once

/* Returns NULL, or a new string that describes the first error. The mount
 * stays, so this is for branches (os/branch.h). */
char *readout_everything(void);
