/* Printing paths safely. */
#pragma once

#include <stdio.h>

/* Print a path, with control characters and backslashes as octal escapes in the
 * style of ls(1), so that it cannot move the cursor or start a new line. */
void path_print(const char *path, FILE *file);
