/* GetBucketNotificationConfiguration and PutBucketNotificationConfiguration.
 *
 * A PUT gets the present place in the feed, stores the rules, and then changes
 * the Progress of each webhook. When it returns, each of these therefore has a
 * cursor before all later changes, and its gateway reads the rules again. */

#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/bucket/handlers.h"
#include "gateway/events/event_rules.h"
#include "gateway/events/former_rules.h"
#include "gateway/events/handlers.h"
#include "gateway/events/progress.h"
#include "gateway/events/webhook_notifier.h"
#include "gateway/protocol/reply.h"

#define DOCUMENT "NotificationConfiguration"

struct replacement {
    Gabion__S3__Notification wanted; /* all its starts are the present */
    Gabion__S3__Notification old;
};

enum s3_error handle_get_bucket_notification(struct s3_request *request)
{
    const Gabion__S3__Notification *notification =
        request->bucket->settings->notification;
    struct xml_writer xml;

    xml_begin(&xml, request->arena, DOCUMENT);
    if (notification != nullptr) {
        event_rules_write(&xml, notification);
    }
    return s3_reply_xml(request, &xml);
}

static enum s3_error check_webhooks(struct s3_request *request,
                                    const Gabion__S3__Notification *wanted)
{
    for (size_t i = 0; i < wanted->n_rules; i++) {
        const char *name = wanted->rules[i]->webhook;
        const struct webhook *webhook = notifier_find(request->notifier, name);

        if (webhook == nullptr ||
            !webhook_admits(webhook, request->bucket->name)) {
            return s3_fail(request, S3_INVALID_ARGUMENT,
                           "The gateway has no webhook '%s' for this bucket. "
                           "An administrator must define it.",
                           name);
        }
    }
    return S3_OK;
}

static enum s3_error find_starts(struct s3_request *request,
                                 Gabion__S3__Notification *wanted)
{
    int rc = 0;

    wanted->starts = ARENA_NEW(request->arena, Gabion__S3__NotificationStart *,
                               wanted->n_rules);
    for (size_t i = 0; rc == 0 && i < wanted->n_rules; i++) {
        const char *name = wanted->rules[i]->webhook;

        if (event_rules_find_start(wanted, name) == nullptr) {
            rc = progress_find_start(request->arena, request->store,
                                     notifier_find(request->notifier, name),
                                     &wanted->starts[wanted->n_starts++]);
        }
    }
    return s3_fail_errno(request, rc);
}

/* The copies do no harm if the request then fails. */
static enum s3_error store_former_rules(struct s3_request *request,
                                        const struct bucket *bucket)
{
    const Gabion__S3__Notification *old = bucket->settings->notification;
    int rc = 0;

    for (size_t i = 0; rc == 0 && old != nullptr && i < old->n_starts; i++) {
        rc =
            former_rules_store(request->store, old->starts[i]->webhook, bucket);
    }
    return s3_fail_errno(request, rc);
}

/* Update the bucket's spare copies for the webhooks of `rules`, which may be
 * NULL. */
static int keep_rules(const struct s3_request *request,
                      const Gabion__S3__Notification *rules)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && rules != nullptr && i < rules->n_starts;
         i++) {
        rc = former_rules_keep(request->store, rules->starts[i]->webhook,
                               request->bucket->name);
    }
    return rc;
}

enum s3_error handle_delete_bucket_with_events(struct s3_request *request)
{
    int rc = keep_rules(request, request->bucket->settings->notification);

    return rc == 0 ? handle_delete_bucket(request) : s3_fail_errno(request, rc);
}

/* A webhook that stays keeps its start, and so the events that wait for it. */
static enum s3_error set_rules(struct s3_request *request,
                               struct bucket *bucket,
                               void *context)
{
    struct replacement *replacement = context;
    const Gabion__S3__Notification *old = bucket->settings->notification;
    Gabion__S3__Notification *stored =
        ARENA_NEW(request->arena, Gabion__S3__Notification, 1);
    enum s3_error error = store_former_rules(request, bucket);

    *stored = replacement->wanted;
    stored->starts = ARENA_NEW(request->arena, Gabion__S3__NotificationStart *,
                               stored->n_starts);
    for (size_t i = 0; i < stored->n_starts; i++) {
        Gabion__S3__NotificationStart *now = replacement->wanted.starts[i];
        Gabion__S3__NotificationStart *earlier =
            event_rules_find_start(old, now->webhook);

        stored->starts[i] = earlier != nullptr ? earlier : now;
    }
    if (old != nullptr) {
        replacement->old = *old;
    }
    bucket->settings->notification = stored->n_rules > 0 ? stored : nullptr;
    return error;
}

static enum s3_error note_rules(struct s3_request *request,
                                const struct replacement *replacement)
{
    const Gabion__S3__Notification *wanted = &replacement->wanted;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < wanted->n_starts; i++) {
        rc = progress_note_rules(request->store, wanted->starts[i]->webhook,
                                 wanted->starts[i], false);
    }
    for (size_t i = 0; rc == 0 && i < replacement->old.n_starts; i++) {
        const char *name = replacement->old.starts[i]->webhook;

        if (event_rules_find_start(wanted, name) == nullptr) {
            rc = progress_note_rules(request->store, name, nullptr, false);
        }
    }
    if (rc == 0) {
        rc = keep_rules(request, wanted);
    }
    if (rc == 0) {
        rc = keep_rules(request, &replacement->old);
    }
    notifier_wake(request->notifier);
    return s3_fail_errno(request, rc);
}

static enum s3_error replace_rules(struct s3_request *request,
                                   struct replacement *replacement)
{
    struct fs_mutex *mutex = nullptr;
    enum s3_error error;
    int rc =
        replacement->wanted.n_rules > 0
            ? fs_whole_lock(request->store->client, request->bucket->info.ino,
                            PROGRESS_RULES_MUTEX, true, &mutex)
            : 0;

    if (rc != 0) {
        return rc == -ENOENT ? S3_NO_SUCH_BUCKET : s3_fail_errno(request, rc);
    }
    error = access_update_bucket(request, set_rules, replacement);
    if (error == S3_OK) {
        error = note_rules(request, replacement);
    }
    fs_whole_unlock(mutex);
    return error;
}

enum s3_error handle_put_bucket_notification(struct s3_request *request)
{
    struct replacement replacement = { GABION__S3__NOTIFICATION__INIT,
                                       GABION__S3__NOTIFICATION__INIT };
    const struct xml_node *root;
    enum s3_error error = payload_read_xml(request, DOCUMENT, &root);

    if (error == S3_OK) {
        error = event_rules_parse(request, root, &replacement.wanted);
    }
    if (error == S3_OK) {
        error = check_webhooks(request, &replacement.wanted);
    }
    if (error == S3_OK) {
        error = find_starts(request, &replacement.wanted);
    }
    if (error == S3_OK) {
        error = replace_rules(request, &replacement);
    }
    return error == S3_OK ? s3_reply_empty(request, 200) : error;
}
