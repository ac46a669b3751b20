/* Zones as administrators write them: a name such as "rack1", or a number.
 *
 * Placement uses only the number. That of a named zone is a hash of the name,
 * so releases that ignore names derive the same failure domains. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* Buffer size for any zone as text, including the NUL. */
constexpr int ZONE_NAME_SIZE = 40;

struct zone {
    uint32_t number;           /* 0: no zone */
    char name[ZONE_NAME_SIZE]; /* "": the zone has only a number */
};

/* Parse a name, a number, or "none". Names ignore case, and are stored in lower
 * case. Errors: -EINVAL, described in `msg` */
MUST_CHECK int zone_parse(const char *text,
                          struct zone *ret_zone,
                          struct errmsg *msg);

/* Whether zone_parse() can return this pair. */
bool zone_is_valid(uint32_t number, const char *name);

/* Write a zone as zone_parse() reads it to `buffer`, and return that. It is ""
 * for no zone. */
const char *zone_print(uint32_t number,
                       const char *name,
                       char buffer[ZONE_NAME_SIZE]);
