/* How a PUT of rules starts a webhook, on real nodes and without HTTP. */
#include <stdatomic.h>
#include <string.h>

#include "common/clock.h"
#include "tests/lib/whole_clients.h"
#include "tests/run_suite.h"

#include "client/feed/feed_impl.h"
#include "gateway/access/access.h"
#include "gateway/auth/payload.h"
#include "gateway/events/handlers.h"
#include "gateway/events/progress.h"
#include "gateway/events/subscribers.h"
#include "gateway/events/webhook_client.h"
#include "gateway/events/webhook_notifier.h"
#include "gateway/protocol/reply.h"

#define WRAP(name) typeof(name) __real_##name, __wrap_##name

constexpr int SLOW_MS = 500;

static struct webhook hook = { .name = (char[]){ "hook" },
                               .buckets = (char[]){ "*" } };
static bool has_slow_shard; /* in the next feed */
static bool starts_gateway; /* as soon as the rules are stored */
static atomic_bool has_found_rules;

WRAP(fs_open_feed);
int __wrap_fs_open_feed(struct client *client,
                        const struct feed_config *config,
                        struct feed **ret_feed,
                        struct errmsg *msg)
{
    int rc = __real_fs_open_feed(client, config, ret_feed, msg);

    if (rc == 0 && has_slow_shard) {
        has_slow_shard = false;
        (*ret_feed)->shards[1].asked_ms = 1; /* it has long been silent */
        (*ret_feed)->shards[1].due_ms = clock_mono_ms() + SLOW_MS;
    }
    return rc;
}

WRAP(subscribers_load_all);
int __wrap_subscribers_load_all(struct subscribers *set)
{
    int rc = __real_subscribers_load_all(set);

    has_found_rules = set->table.n_entries > 0;
    return rc;
}

/* Stopping a notifier waits for the end of its search. */
static void search_for_copies(struct store *store)
{
    const struct webhooks hooks = { &hook, 1 };
    struct notifier *notifier;

    OK(notifier_start(store, nullptr, nullptr, &hooks, &notifier));
    for (int64_t since_ms = 0; !has_found_rules;) {
        keep_waiting(&since_ms);
    }
    notifier_stop(notifier);
}

WRAP(access_update_bucket);
enum s3_error __wrap_access_update_bucket(struct s3_request *request,
                                          bucket_edit_cb *edit,
                                          void *context)
{
    enum s3_error error = bucket_update(request, edit, context);

    if (starts_gateway) {
        starts_gateway = false;
        search_for_copies(request->store);
    }
    return error;
}

WRAP(payload_read_xml);
enum s3_error __wrap_payload_read_xml(struct s3_request *request,
                                      const char *root_name,
                                      const struct xml_node **ret_root)
{
    static const char text[] =
        "<NotificationConfiguration><QueueConfiguration><Id>all</Id>"
        "<Queue>arn:gabion:sqs:::hook</Queue><Event>s3:ObjectCreated:*</Event>"
        "</QueueConfiguration></NotificationConfiguration>";

    *ret_root = xml_parse(request->arena, text, strlen(text), root_name);
    return S3_OK;
}

WRAP(s3_reply_empty);
enum s3_error __wrap_s3_reply_empty(struct s3_request *, unsigned status)
{
    ck_assert_uint_eq(status, 200);
    return S3_OK;
}

WRAP(webhook_client_new);
int __wrap_webhook_client_new(const struct webhook *,
                              struct worker *,
                              struct webhook_client **ret_client)
{
    *ret_client = nullptr;
    return 0;
}

/* The gateway of the PUT has no notifier, so the progress stays as it is. */
WRAP(notifier_find);
const struct webhook *__wrap_notifier_find(const struct notifier *,
                                           const char *name)
{
    ck_assert_str_eq(name, hook.name);
    return &hook;
}

WRAP(notifier_wake);
void __wrap_notifier_wake(struct notifier *)
{
}

/* Give rules to a new bucket in `path`, and return the webhook's progress. */
static const Gabion__S3__Progress *put_rules(struct arena *arena,
                                             const char *path)
{
    struct s3_request request = { .arena = arena };
    struct progress progress;

    OK(store_new(one, path, &request.store, nullptr));
    OK(bucket_create(&request, "bucket", annotation_new_bucket(arena),
                     noted("")));
    OK(bucket_load(&request, "bucket", &request.bucket));
    OK(handle_put_bucket_notification(&request));
    OK(progress_load(arena, request.store, hook.name, &progress));
    store_free(request.store);
    return progress.stored;
}

START_TEST(a_starting_gateway_does_not_take_new_rules_for_a_copy)
{
    struct arena arena = { 0 };

    starts_gateway = true;
    ck_assert(!put_rules(&arena, "/starting")->has_gap);
    ck_assert(has_found_rules);
    arena_close(&arena);
}
END_TEST

START_TEST(the_cursor_has_the_position_of_a_slow_shard)
{
    struct feed_config config = { .root = dir };
    struct arena arena = { 0 };
    struct feed *feed;
    uint64_t epoch;

    has_slow_shard = true;
    config.cursor = put_rules(&arena, "/slow")->cursor;
    ck_assert(!has_slow_shard);
    OK(fs_open_feed(two, &config, &feed, nullptr));
    epoch = feed->shards[1].passed.epoch;
    feed_close(feed);
    ck_assert_uint_gt(epoch, FEED_EPOCH_LOST);
    arena_close(&arena);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("event_start");
    TCase *tcase = add_whole_case(suite);

    tcase_add_test(tcase,
                   a_starting_gateway_does_not_take_new_rules_for_a_copy);
    tcase_add_test(tcase, the_cursor_has_the_position_of_a_slow_shard);
    return run_suite(suite);
}
