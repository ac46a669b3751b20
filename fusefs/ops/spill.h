/* Keeps bytes in a temporary file for a while, so that they take no memory.
 * They are encrypted with a key that only this process has. The file is open
 * only while it holds any. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

struct spill;

/* Open an empty file without a name, on a disk. Returns the descriptor, or a
 * negative errno. */
typedef int spill_opener(void *context);

/* `context` is borrowed. Errors: -ENOMEM */
MUST_CHECK int spill_new(spill_opener *open_file,
                         void *context,
                         struct spill **ret_spill);
void spill_free(struct spill *spill); /* NULL is allowed */

/* Store the bytes until spill_drop(). Errors: -ENOMEM; those of the opener and
 * of pwrite(2) */
MUST_CHECK int spill_put(struct spill *spill,
                         const void *bytes,
                         size_t size,
                         uint64_t *ret_place);

/* Errors: -EIO; -ENOMEM */
MUST_CHECK int spill_get(struct spill *spill,
                         uint64_t place,
                         size_t size,
                         void *ret_bytes);

void spill_drop(struct spill *spill, uint64_t place, size_t size);
