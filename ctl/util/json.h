/* Helpers for JSON output. */
#pragma once

#include <stdio.h>

/* Print the text as a JSON string, including the quotes. A byte that is not
 * valid UTF-8, as may occur in file names, becomes a lone surrogate
 * U+DC80..U+DCFF, which Python's os.fsencode() converts back. */
void json_print_string(const char *text, FILE *file);
