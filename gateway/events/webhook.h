/* The webhooks that an administrator defines in the sections [webhook NAME] of
 * the gateway's configuration file. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/config/setting.h"

/* Strings are owned, and NULL if they are not set. */
struct webhook {
    char *name;
    char *url;   /* secret, like `token`: no message may contain it */
    char *token; /* the content of the token file */
    char *ca_file;
    char *buckets;
    char *drop_on;
    int64_t timeout_ms;
    int64_t quiet_ms;
    int64_t keep_ms;
    uint64_t queue_size;
};

/* Zero-initialise it. */
struct webhooks {
    struct webhook *items; /* owned */
    size_t n;
};

/* For config_read(), whose target must begin with a struct webhooks. */
extern const struct setting_table webhook_settings;

/* Check what was read. Errors, described in `msg`: -EINVAL */
MUST_CHECK int webhooks_check(const struct webhooks *webhooks,
                              struct errmsg *msg);
void webhooks_close(struct webhooks *webhooks);

/* Returns NULL if there is no such webhook. */
struct webhook *webhooks_find(const struct webhooks *webhooks,
                              const char *name);

/* Whether the bucket may use the webhook. */
bool webhook_admits(const struct webhook *webhook, const char *bucket_name);
