/* The permissions of a version in the history, which has none of the key's
 * directories and outlives them. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "common/memory/arena.h"
#include "proto/annotation.pb-c.h"

/* Who is known to pass the directories between a bucket and a key. It starts
 * zeroed. */
struct version_gate {
    bool is_closed; /* otherwise everyone passes */
    uint32_t uid;   /* may be ACL_NO_ID */
    uint32_t gid;   /* likewise */
};

struct version_inode {
    mode_t mode;
    uint32_t uid;
    uint32_t gid;
    bool may_have_acl;
};

struct version_permissions {
    mode_t mode;
    uint8_t *acl; /* in the arena; NULL: none */
    size_t acl_size;
};

void version_gate_add(struct version_gate *gate,
                      struct version_inode directory);

/* Get the permissions for the copy of a file behind a closed gate. Only the
 * owner, and those who are known to pass the gate and to read the file, may
 * read it. That is no chmod, which would end the file's grants, so `admission`
 * follows unless it is NULL. */
struct version_permissions version_gate_pass(const struct version_gate *gate,
                                             struct arena *arena,
                                             struct version_inode file,
                                             Gabion__S3__Admission *admission);
