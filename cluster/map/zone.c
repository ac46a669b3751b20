#include "cluster/map/zone.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/checksum.h"
#include "common/config.h"
#include "common/tls/role.h"

/* Names get numbers from 2^30 to 2^31, away from the small ones that
 * administrators choose, and from the large ones that hosts get. */
constexpr uint32_t NAMED_FIRST = UINT32_C(1) << 30;

int zone_parse(const char *text, struct zone *ret_zone, struct errmsg *msg)
{
    const char *name = text;
    size_t length = config_trim(&name, strlen(text));
    struct zone zone = { 0 };
    uint64_t number = 0;
    int rc = config_parse_uint(text, 0, UINT32_MAX, &number);

    if (rc == 0 || config_is_word(text, "none")) {
        *ret_zone = (struct zone){ .number = (uint32_t)number };
        return 0;
    }
    for (size_t i = 0; i < length && length < ZONE_NAME_SIZE; i++) {
        zone.name[i] = (char)tolower((unsigned char)name[i]);
    }
    if (rc == -ERANGE || !role_is_name(zone.name)) {
        errmsg_set(
            msg,
            "'%s' is not a zone: use a name of up to %d letters, digits, "
            "'-', '_' and '.', a number in 0..%" PRIu32 ", or none",
            text, ZONE_NAME_SIZE - 1, UINT32_MAX);
        return -EINVAL;
    }
    zone.number =
        NAMED_FIRST + checksum_crc32c(zone.name, length) % NAMED_FIRST;
    *ret_zone = zone;
    return 0;
}

bool zone_is_valid(uint32_t number, const char *name)
{
    struct zone zone;

    return name[0] == '\0' ||
           (zone_parse(name, &zone, nullptr) == 0 && zone.number == number &&
            strcmp(zone.name, name) == 0);
}

const char *zone_print(uint32_t number,
                       const char *name,
                       char buffer[ZONE_NAME_SIZE])
{
    if (number == 0 || name[0] != '\0') {
        (void)snprintf(buffer, ZONE_NAME_SIZE, "%s", name);
    } else {
        (void)snprintf(buffer, ZONE_NAME_SIZE, "%" PRIu32, number);
    }
    return buffer;
}
