#include "gateway/object/range.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define UNIT "bytes="

/* Consume digits, and return whether there were any. A number that is too large
 * becomes UINT64_MAX. */
static bool take_number(const char **text, uint64_t *ret_number)
{
    size_t n_digits = strspn(*text, "0123456789");

    *ret_number = n_digits > 0 ? strtoull(*text, nullptr, 10) : 0;
    *text += n_digits;
    return n_digits > 0;
}

enum range_result range_parse(const char *header,
                              uint64_t size,
                              struct range *ret_range)
{
    uint64_t first;
    uint64_t last;
    bool has_first;
    bool has_last;

    if (strncasecmp(header, UNIT, strlen(UNIT)) != 0) {
        return RANGE_IGNORED;
    }
    header += strlen(UNIT);
    has_first = take_number(&header, &first);
    if (*header++ != '-') {
        return RANGE_IGNORED;
    }
    has_last = take_number(&header, &last);
    if (*header != '\0' || (has_last ? last < first : !has_first)) {
        return RANGE_IGNORED;
    }
    if (!has_first) {
        /* The last `last` bytes. */
        first = last < size ? size - last : 0;
    }
    if (first >= size) {
        return RANGE_UNSATISFIABLE;
    }
    if (!has_first || !has_last || last >= size) {
        last = size - 1;
    }
    *ret_range = (struct range){ first, last - first + 1 };
    return RANGE_VALID;
}
