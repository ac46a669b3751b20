#include "common/text/unit_name.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

static bool is_plain(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
           (c >= '0' && c <= '9') || strchr(":_.", c) != nullptr;
}

int unit_name_of_path(const char *path,
                      const char *type,
                      char ret_name[UNIT_NAME_SIZE])
{
    const char *rest = path[1] != '\0' ? path + 1 : path;
    size_t n = 0;

    assert(path[0] == '/');
    for (; *rest != '\0'; rest++) {
        if (n + sizeof "\\x00" > UNIT_NAME_SIZE) {
            return -ENAMETOOLONG;
        }
        if (*rest == '/') {
            ret_name[n++] = '-';
        } else if (is_plain(*rest) && (*rest != '.' || n > 0)) {
            ret_name[n++] = *rest;
        } else {
            n += (size_t)snprintf(ret_name + n, UNIT_NAME_SIZE - n, "\\x%02x",
                                  (unsigned char)*rest);
        }
    }
    n += (size_t)snprintf(ret_name + n, UNIT_NAME_SIZE - n, ".%s", type);
    return n < UNIT_NAME_SIZE ? 0 : -ENAMETOOLONG;
}
