/* Replaces accept4(2) as gabion-storaged does, so that the servers of a test
 * can offer express connections. */
#pragma once

#include <stdatomic.h>

/* False at first: servers then behave as those of release 0.4. */
extern atomic_bool express_hook_is_on;

/* The express connections accepted so far, and the descriptor of the last. */
extern atomic_uint express_hook_n_accepted;
extern atomic_int express_hook_last_fd;

/* Whether the calling thread serves express connections. */
bool express_hook_is_serving(void);
