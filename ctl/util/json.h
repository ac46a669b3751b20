/* Pieces of JSON. */
#pragma once

#include <stdio.h>

/* Print the text as a JSON string, quotes included. A byte that is no UTF-8, as
 * names of files may have, comes as a lone surrogate U+DC80..U+DCFF: that is
 * what Python's os.fsencode() takes back. */
void json_print_string(const char *text, FILE *file);
