/* What each operation requires: its action in a bucket policy, and the
 * permission in an ACL. Pure. */
#pragma once

#include "gateway/protocol/operation.h"

/* The values are stored: see Grant in gateway/store/annotation.proto. */
enum permission {
    PERMISSION_NONE = 0, /* no grant allows the action */
    PERMISSION_READ = 1,
    PERMISSION_WRITE = 2,
    PERMISSION_READ_ACP = 4,
    PERMISSION_WRITE_ACP = 8,
    PERMISSION_FULL_CONTROL = 15,
};

enum action_scope {
    /*                    resource in a policy, ACL that applies */
    ACTION_ON_BUCKET,  /* the bucket            the bucket's */
    ACTION_ON_LISTING, /* the bucket            the bucket's; has a prefix */
    ACTION_ON_KEY,     /* the key               the bucket's */
    ACTION_ON_OBJECT,  /* the key               the object's */
};

struct action {
    const char *name; /* "s3:GetObject" */
    enum action_scope scope;
    enum permission permission;
    bool is_read; /* a read-only user may be allowed to do it */
};

/* The action of an operation, which may differ if the request names a version.
 * Returns NULL for an operation that must be refused. */
const struct action *action_of(enum s3_operation operation, bool has_version);

/* Whether a pattern from a policy, such as "s3:Get*", matches an action of
 * Amazon S3. Policies may name actions that the gateway lacks. */
bool action_pattern_is_known(const char *pattern);
