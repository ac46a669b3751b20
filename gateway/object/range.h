/* The Range header (RFC 9110, section 14.1). Pure. */
#pragma once

#include <stdint.h>

struct range {
    uint64_t offset;
    uint64_t length;
};

enum range_result {
    /* As in S3, a malformed header or a list of ranges is ignored. */
    RANGE_IGNORED,
    RANGE_VALID,
    RANGE_UNSATISFIABLE,
};

/* Apply a header to an object of `size` bytes. `*ret_range` is set only for
 * RANGE_VALID, and is then not empty and within the object. */
enum range_result range_parse(const char *header,
                              uint64_t size,
                              struct range *ret_range);
