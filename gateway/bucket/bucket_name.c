#include "gateway/bucket/bucket_name.h"

#include <string.h>

#define DIGITS "0123456789"

/* Whether the name consists of four numbers with dots between them. */
static bool is_like_address(const char *name)
{
    size_t n_dots = 0;

    for (const char *c = name; *c != '\0'; c++) {
        n_dots += *c == '.';
    }
    return n_dots == 3 && name[strspn(name, DIGITS ".")] == '\0';
}

const char *bucket_name_defect(const char *name)
{
    size_t size = strlen(name);

    if (size < 3 || size > 63) {
        return "must have 3 to 63 characters";
    }
    if (strspn(name, "abcdefghijklmnopqrstuvwxyz" DIGITS ".-") != size) {
        return "may contain only lower-case letters, digits, dots and hyphens";
    }
    if (strchr(".-", name[0]) != nullptr ||
        strchr(".-", name[size - 1]) != nullptr) {
        return "must begin and end with a letter or a digit";
    }
    if (strstr(name, "..") != nullptr || strstr(name, ".-") != nullptr ||
        strstr(name, "-.") != nullptr) {
        return "must have a letter or a digit on both sides of each dot";
    }
    if (is_like_address(name)) {
        return "must not have the form of an IP address";
    }
    return nullptr;
}
