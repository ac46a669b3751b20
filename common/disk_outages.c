#include "common/disk_outages.h"

#include <endian.h>
#include <sys/xattr.h>

#include "common/clock.h"

/* Its value is the members of struct disk_outages, little-endian. */
#define ATTRIBUTE "user.gabion.outages"
constexpr uint64_t QUIET_S = UINT64_C(30) * 24 * 3600;

static uint64_t now_s(void)
{
    return (uint64_t)(clock_real_ns() / 1000000000);
}

struct disk_outages disk_outages_get(const char *data)
{
    uint64_t words[2];

    return getxattr(data, ATTRIBUTE, words, sizeof words) == sizeof words
               ? (struct disk_outages){ le64toh(words[0]), le64toh(words[1]) }
               : (struct disk_outages){ 0, 0 };
}

uint64_t disk_outages_count_recent(struct disk_outages outages)
{
    return now_s() < outages.last_s + QUIET_S ? outages.n : 0;
}

void disk_outages_add(const char *data)
{
    const uint64_t words[2] = {
        htole64(disk_outages_count_recent(disk_outages_get(data)) + 1),
        htole64(now_s())
    };

    (void)setxattr(data, ATTRIBUTE, words, sizeof words, 0);
}
