/* The *properties* of an inode are all that it carries besides its names and
 * bytes. This table specifies what each operation does with each property.
 * Going back in time restores data, and never weakens a protection.
 *
 * An operation that can follow several rules calls property_rule(). Code that
 * can follow only one, because a format or the state machine fixes it, declares
 * that with PROPERTY_ASSERT(). A missing cell does not compile. */
#pragma once

#include <assert.h>

enum property_operation {
    PROPERTY_AT_PRUNE, /* the gateway removes a directory that became empty */
    PROPERTY_AT_RENAME,
    PROPERTY_AT_LINK,
    PROPERTY_AT_TRASH,   /* removal into the trash, and the return from it */
    PROPERTY_AT_RESTORE, /* a copy of a snapshot in a new place */
    PROPERTY_AT_ROLLBACK,
    PROPERTY_AT_SEND, /* streams, backups and mirrors */
    PROPERTY_AT_PROMOTE,
    PROPERTY_OPERATIONS,
};

enum property_rule {
    /* The operation never applies to an inode with this property. */
    PROPERTY_RULE_NONE,
    /* The present value stays. A removed inode returns with its value. */
    PROPERTY_RULE_KEEP,
    /* The operation is not done to an inode that has a value of its own. */
    PROPERTY_RULE_REFUSE,
    /* As KEEP, and the operation cannot cross the directory's border. */
    PROPERTY_RULE_CONFINE,
    /* The result has the value of the snapshot. */
    PROPERTY_RULE_COPY,
    /* Of the snapshot's value and the present one at the destination, the
     * result has the one that protects more. */
    PROPERTY_RULE_STRONGER,
    /* The value is not passed on. A destination keeps its own. */
    PROPERTY_RULE_DROP,
};

/* clang-format off */
#define PROPERTY_TABLE(ROW) \
/*                                           prune   rename   link     trash    restore   rollback  send      promote */ \
ROW(PERMISSIONS,   "owner, mode and xattrs", REFUSE, KEEP,    KEEP,    KEEP,    COPY,     COPY,     COPY,     KEEP) \
ROW(PROTECTION,    "flags i and a",          REFUSE, REFUSE,  REFUSE,  REFUSE,  COPY,     STRONGER, COPY,     KEEP) \
ROW(OTHER_FLAGS,   "flags d and A",          DROP,   KEEP,    KEEP,    KEEP,    COPY,     COPY,     COPY,     KEEP) \
ROW(BIRTH,         "birth time",             DROP,   KEEP,    KEEP,    KEEP,    COPY,     COPY,     COPY,     KEEP) \
ROW(POLICY,        "storage policy",         REFUSE, KEEP,    KEEP,    KEEP,    COPY,     STRONGER, DROP,     KEEP) \
ROW(TIERS,         "cold policy",            REFUSE, KEEP,    KEEP,    KEEP,    COPY,     STRONGER, DROP,     KEEP) \
ROW(ENCRYPTION,    "encryption",             REFUSE, KEEP,    KEEP,    KEEP,    STRONGER, STRONGER, STRONGER, KEEP) \
ROW(QUOTA,         "quota",                  REFUSE, KEEP,    NONE,    KEEP,    DROP,     KEEP,     COPY,     KEEP) \
ROW(TRASH_RULE,    "trash rule",             REFUSE, KEEP,    NONE,    KEEP,    DROP,     KEEP,     COPY,     KEEP) \
ROW(SCHEDULE,      "snapshot schedule",      REFUSE, KEEP,    NONE,    KEEP,    DROP,     KEEP,     DROP,     KEEP) \
ROW(VOLUME,        "volume",                 REFUSE, CONFINE, CONFINE, CONFINE, DROP,     KEEP,     COPY,     KEEP) \
ROW(MIRROR,        "mirror state",           REFUSE, REFUSE,  REFUSE,  REFUSE,  DROP,     REFUSE,   DROP,     DROP) \
ROW(BUCKET_OWNER,  "bucket owner and ACL",   REFUSE, KEEP,    NONE,    KEEP,    COPY,     KEEP,     COPY,     KEEP) \
ROW(BUCKET_POLICY, "bucket policy",          REFUSE, KEEP,    NONE,    KEEP,    COPY,     KEEP,     COPY,     KEEP) \
ROW(VERSIONING,    "versioning",             REFUSE, KEEP,    NONE,    KEEP,    COPY,     STRONGER, COPY,     KEEP) \
ROW(LIFECYCLE,     "lifecycle rules",        REFUSE, KEEP,    NONE,    KEEP,    COPY,     STRONGER, COPY,     KEEP) \
ROW(NOTIFICATIONS, "event notifications",    REFUSE, KEEP,    NONE,    KEEP,    COPY,     KEEP,     COPY,     KEEP) \
ROW(OBJECT_LOCK,   "object lock settings",   REFUSE, KEEP,    NONE,    KEEP,    COPY,     STRONGER, COPY,     KEEP) \
ROW(OBJECT_ACL,    "object ACL",             REFUSE, KEEP,    KEEP,    KEEP,    COPY,     STRONGER, COPY,     KEEP) \
ROW(RETENTION,     "retention period",       NONE,   REFUSE,  REFUSE,  REFUSE,  DROP,     KEEP,     COPY,     KEEP) \
ROW(LEGAL_HOLD,    "legal hold",             NONE,   REFUSE,  REFUSE,  REFUSE,  DROP,     KEEP,     COPY,     KEEP)
/* clang-format on */

#define PROPERTY_ROW_ID(id, ...) PROPERTY_##id,
enum property {
    PROPERTY_TABLE(PROPERTY_ROW_ID) PROPERTIES
};

/* Each cell is a constant, such as PROPERTY_QUOTA_AT_SEND. */
#define PROPERTY_ROW_CELLS(id, name, prune, rename, link, trash, restore, \
                           rollback, send, promote)                       \
    PROPERTY_##id##_AT_PRUNE = PROPERTY_RULE_##prune,                     \
    PROPERTY_##id##_AT_RENAME = PROPERTY_RULE_##rename,                   \
    PROPERTY_##id##_AT_LINK = PROPERTY_RULE_##link,                       \
    PROPERTY_##id##_AT_TRASH = PROPERTY_RULE_##trash,                     \
    PROPERTY_##id##_AT_RESTORE = PROPERTY_RULE_##restore,                 \
    PROPERTY_##id##_AT_ROLLBACK = PROPERTY_RULE_##rollback,               \
    PROPERTY_##id##_AT_SEND = PROPERTY_RULE_##send,                       \
    PROPERTY_##id##_AT_PROMOTE = PROPERTY_RULE_##promote,
enum {
    PROPERTY_TABLE(PROPERTY_ROW_CELLS)
};
static_assert(PROPERTY_OPERATIONS == 8, "each operation needs a column");

/* For example: PROPERTY_ASSERT(VOLUME, RENAME, CONFINE); */
#define PROPERTY_ASSERT(id, operation, rule)             \
    static_assert((int)PROPERTY_##id##_AT_##operation == \
                      (int)PROPERTY_RULE_##rule,         \
                  "this code implements another rule than the table has")

#define PROPERTY_ROW_RULES(id, ...)                            \
    { PROPERTY_##id##_AT_PRUNE,   PROPERTY_##id##_AT_RENAME,   \
      PROPERTY_##id##_AT_LINK,    PROPERTY_##id##_AT_TRASH,    \
      PROPERTY_##id##_AT_RESTORE, PROPERTY_##id##_AT_ROLLBACK, \
      PROPERTY_##id##_AT_SEND,    PROPERTY_##id##_AT_PROMOTE },

static inline enum property_rule property_rule(enum property property,
                                               enum property_operation at)
{
    static const unsigned char rules[PROPERTIES][PROPERTY_OPERATIONS] = {
        PROPERTY_TABLE(PROPERTY_ROW_RULES)
    };

    assert(property < PROPERTIES && at < PROPERTY_OPERATIONS);
    return (enum property_rule)rules[property][at];
}

#define PROPERTY_ROW_NAME(id, name, ...) name,

/* The property's name in messages and in the manual. */
static inline const char *property_name(enum property property)
{
    static const char *const names[] = { PROPERTY_TABLE(PROPERTY_ROW_NAME) };

    assert(property < PROPERTIES);
    return names[property];
}
