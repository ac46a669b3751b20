/* The background threads that deliver event notifications, two for each
 * webhook. Of all gateways, the one that gets a webhook's cluster lock reads
 * the feed of changes for it. See docs/design/s3.md. */
#pragma once

#include <stdio.h>

#include "gateway/events/webhook.h"
#include "gateway/store/store.h"

struct notifier;
struct users;

/* All arguments are borrowed until notifier_stop(). `region` may be NULL.
 * Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int notifier_start(struct store *store,
                              struct users *users,
                              const char *region,
                              const struct webhooks *webhooks,
                              struct notifier **ret_notifier);

/* Wait for the threads and free them. NULL is allowed. */
void notifier_stop(struct notifier *notifier);

/* The remaining functions are thread-safe. */

/* Returns NULL if this gateway has no such webhook. */
const struct webhook *notifier_find(const struct notifier *notifier,
                                    const char *name);

/* Check now whether a webhook has come into use. */
void notifier_wake(struct notifier *notifier);

void notifier_write_metrics(const struct notifier *notifier, FILE *page);
