#include "common/random.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

void random_fill(void *ret_bytes, size_t size)
{
    if (TEMP_FAILURE_RETRY(getrandom(ret_bytes, size, 0)) != (ssize_t)size) {
        abort(); /* a filter forbids the call; arc4random(3) does the same */
    }
}

uint64_t random_id(void)
{
    uint64_t id = 0;

    while (id == 0) {
        random_fill(&id, sizeof id);
    }
    return id;
}
