/* The functions of glibc 2.36 that Debian 12's libstdc++ and Expat call. The
 * archive has them in a library of their own, so that it runs on glibc 2.34;
 * see bundle.bash. A newer glibc is searched first, and provides its own. */
#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/random.h>

/* Only a new <stdlib.h> declares these. */
void arc4random_buf(void *buffer, size_t size);
uint32_t arc4random(void);

void arc4random_buf(void *buffer, size_t size)
{
    for (size_t done = 0; done < size;) {
        ssize_t n = getrandom((char *)buffer + done, size - done, 0);

        if (n > 0) {
            done += (size_t)n;
        } else if (errno != EINTR) {
            __builtin_abort(); /* as glibc does: the caller expects no error */
        }
    }
}

uint32_t arc4random(void)
{
    uint32_t value = 0;

    arc4random_buf(&value, sizeof value);
    return value;
}
