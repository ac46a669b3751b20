/* The types of files, as commands print them. */
#pragma once

#include <stdint.h>

/* "file", "directory", "symlink" or "special", by the type bits of `mode`. */
const char *type_text(uint32_t mode);
