/* What the files that implement quotas.h share. */
#pragma once

#include "client/file/file_handover.h"
#include "client/quota/quotas.h"

constexpr unsigned QUOTA_PARENTS_SIZE = 1024;

/* An inode's parent, as its shard has reported it. */
struct known_parent {
    uint64_t ino CACHED;
    uint64_t parent CACHED;
    int64_t read_ms CACHED;
};

/* See quota_inherited.h. */
struct quota_inherited {
    _Atomic bool is_due TRANSIENT; /* only surveys use the other members */
    struct growing_file *files TRANSIENT; /* owned; NULL: not listed */
    size_t n TRANSIENT;
    size_t n_charged TRANSIENT;
};

struct quotas {
    struct quotas_config config REBUILT;
    struct allowances allowances CACHED;
    struct quota_inherited inherited TRANSIENT;
    pthread_mutex_t
        lock; /* taken before those of `allowances`; guards the rest */
    struct known_parent parents[QUOTA_PARENTS_SIZE] CACHED;
    struct hash_table nameless CACHED; /* owned: see quota_nameless.c */
};

/* Query the directory towards which an inode counts. */
MUST_CHECK int quotas_fetch_parent(struct quotas *quotas,
                                   uint64_t ino,
                                   uint64_t *ret_parent);

/* quota_inherited.c */
void quota_inherited_survey(struct quotas *quotas);

/* quota_nameless.c */
allowances_survey quota_nameless_survey;
void quota_nameless_close(struct quotas *quotas);
