/* The consistency rules that hold only for the formats of levels 0 to 2. */
#include "common/feature.h"
#include "storaged/meta/check/level_rules.h"

static const struct {
    uint32_t first_level;
    uint32_t last_level;
    const char *query;
} rules[] = {
    { FEATURE_LEVEL_BASE, FEATURE_LEVEL_WHOLE_FILES,
      ORPHAN_RULE("i.nlink = 0") },
    { FEATURE_LEVEL_BASE, FEATURE_LEVEL_INTEGRITY, LIVE_RULE("extent", "0") },
    { FEATURE_LEVEL_BASE, FEATURE_LEVEL_INTEGRITY, SIZE_RULE("0") },
    { FEATURE_LEVEL_BASE, FEATURE_LEVEL_INTEGRITY,
      "SELECT printf('inode %d: the extent at %d has no inline bytes', ino,"
      " offset) FROM extent WHERE session = 0 AND data IS NULL" },
    { FEATURE_LEVEL_WHOLE_FILES, FEATURE_LEVEL_WHOLE_FILES,
      LIVE_RULE("extent", N_ROWS("loan")) },
    { FEATURE_LEVEL_WHOLE_FILES, FEATURE_LEVEL_WHOLE_FILES, INLINE_RULE("0") },
};

int legacy_rules_check(sqlite3 *handle,
                       uint32_t level,
                       struct meta_findings *findings)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < sizeof rules / sizeof *rules; i++) {
        if (rules[i].first_level <= level && level <= rules[i].last_level) {
            rc = meta_check_rule(handle, rules[i].query, findings);
        }
    }
    return rc;
}
