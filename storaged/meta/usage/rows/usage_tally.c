#include "storaged/meta/usage/rows/usage_tally.h"

#include <errno.h>

int usage_tally_add(struct usage_tally *tally, const struct usage_share *change)
{
    for (size_t i = tally->n; i-- > 0;) {
        struct usage_share *known = &tally->changes[i];

        if (known->directory == change->directory &&
            known->base == change->base && known->owner == change->owner) {
            known->bytes += change->bytes;
            known->files += change->files;
            known->changed = change->changed;
            return 0;
        }
    }
    tally->changes[tally->n++] = *change;
    return tally->n == USAGE_TALLY_SIZE ? usage_tally_flush(tally) : 0;
}

static int add_if_any(struct usage_tally *tally,
                      const struct usage_share *change)
{
    return change->directory != 0 && (change->bytes != 0 || change->files != 0)
               ? usage_tally_add(tally, change)
               : 0;
}

int usage_tally_replace(struct usage_tally *tally,
                        struct usage_share before,
                        struct usage_share after)
{
    int rc = 0;

    if (before.directory == after.directory && before.owner == after.owner) {
        after.bytes -= before.bytes;
        after.files -= before.files;
    } else {
        before.bytes = -before.bytes;
        before.files = -before.files;
        rc = add_if_any(tally, &before);
    }
    return rc != 0 ? rc : add_if_any(tally, &after);
}

int usage_tally_flush(struct usage_tally *tally)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < tally->n; i++) {
        const struct usage_share *change = &tally->changes[i];
        const struct usage_values *values =
            USAGE_VALUES(change->base, change->directory, change->owner,
                         change->bytes, change->files, change->changed);

        rc = usage_sql_change(&tally->sql, USAGE_SHARE_ADD_AGAIN, values);
        if (rc == -ENOENT) {
            rc = usage_sql_run(&tally->sql, USAGE_SHARE_ADD, values);
        }
    }
    tally->n = 0;
    return rc;
}
