/* Random numbers from the kernel, which are fit for keys. Early in a boot, a
 * call may wait for entropy. It cannot fail. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* `size` is at most 256. */
void random_fill(void *ret_bytes, size_t size);

/* Never 0. */
uint64_t random_id(void);
