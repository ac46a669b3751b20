/* libgcc.a has a __wrap_pthread_create() for split stacks. The linker would
 * take that one unless the image had its own. */
#include <pthread.h>

#include "tests/sim/cluster/os/replace.h"

REPLACE(pthread_create);
typeof(pthread_create) posix_thread_start; /* in os/posix_thread.c */

int sim_pthread_create(pthread_t *ret_id,
                       const pthread_attr_t *attributes,
                       void *(*run)(void *context),
                       void *context)
{
    return posix_thread_start(ret_id, attributes, run, context);
}
