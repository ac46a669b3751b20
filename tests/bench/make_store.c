/* Creates a synthetic block store (tests/lib/synthetic_store.h).
 *
 *   make_store DIRECTORY ROWS SEGMENTS
 */
#include <stdio.h>
#include <stdlib.h>

#include "tests/lib/synthetic_store.h"

int main(int argc, char **argv)
{
    struct errmsg msg = { "usage: make_store DIRECTORY ROWS SEGMENTS" };

    if (argc != 4 ||
        synthetic_store_create(argv[1], strtoull(argv[2], nullptr, 10),
                               strtoull(argv[3], nullptr, 10), &msg) != 0) {
        (void)fprintf(stderr, "%s\n", msg.text);
        return EXIT_FAILURE;
    }
    return EXIT_SUCCESS;
}
