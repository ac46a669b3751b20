/* What each call adds to the usage. The functions begin a zeroed charge
 * (client/quota/quotas.h), which the caller ends after the change, also after
 * an error. Without quotas they return at once. Errors: -EDQUOT */
#pragma once

#include "client/fs_impl.h"
#include "client/quota/quotas.h"

MUST_CHECK int fs_charge_create(struct client *client,
                                const Gabion__Create *body,
                                struct quota_charge *charge);

/* Data that fills the holes in a range, but at most `size_max` bytes of them.
 * An `offset` of UINT64_MAX is the end of the file. */
MUST_CHECK int fs_charge_write(struct fs_file *handle,
                               uint64_t offset,
                               uint64_t length,
                               uint64_t size_max,
                               struct quota_charge *charge);

MUST_CHECK int fs_charge_copy(struct fs_file *source,
                              uint64_t source_offset,
                              struct fs_file *target,
                              uint64_t target_offset,
                              uint64_t length,
                              struct quota_charge *charge);

MUST_CHECK int fs_charge_chown(struct client *client,
                               uint64_t ino,
                               const struct fs_setattr *set,
                               struct quota_charge *charge);

/* A hard link must fit, because the file counts there once its other names are
 * gone. */
MUST_CHECK int fs_check_link_quota(struct client *client,
                                   uint64_t ino,
                                   uint64_t parent);

MUST_CHECK int fs_charge_rename(struct client *client,
                                uint64_t parent,
                                const char *name,
                                uint64_t new_parent,
                                struct quota_charge *charge);
