#include "gateway/events/courier.h"

#include <assert.h>
#include <inttypes.h>
#include <sys/param.h>

#include "common/clock.h"

#include "gateway/access/admission.h"
#include "gateway/events/event_rules.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"
#include "gateway/store/object.h"

constexpr int RETRY_MS_MIN = 100;
constexpr int RETRY_MS_MAX = 5000;
constexpr int MARK_PERIOD_MS = 1000;
constexpr int WARN_PERIOD_MS = 60000;

void courier_report_gap(struct courier *courier, const char *cause)
{
    log_error("events may be lost, because %s webhook=%s", cause,
              courier->webhook->name);
    courier->metrics[COURIER_GAP_TIME_S] =
        (uint64_t)(clock_real_ns() / NS_PER_S);
    courier->metrics[COURIER_GAPS]++;
}

/* Conceal the MD5 of a moved file unless the bucket's uid may read it. */
static int screen(const struct courier *courier,
                  struct arena *arena,
                  const struct message *message,
                  struct object *object)
{
    struct http_request http = { .arena = arena };
    struct s3_request request = { .http = &http,
                                  .arena = arena,
                                  .store = courier->store };
    struct admission_view view;
    struct bucket *bucket;
    enum s3_error error = bucket_load(&request, message->bucket, &bucket);

    if (error != S3_OK) {
        object_conceal_digests(object);
        return error == S3_SERVICE_UNAVAILABLE ? -EHOSTUNREACH : 0;
    }
    view = admission_view_of_owner(courier->store->client, bucket);
    return admission_screen(&view, message->key, object);
}

/* Complete the event of a mount's file, unless that is gone. */
static int describe_file(const struct courier *courier,
                         struct arena *arena,
                         struct message *message)
{
    struct object_event *event = ARENA_NEW(arena, struct object_event, 1);
    struct object *object = ARENA_NEW(arena, struct object, 1);
    struct fs_info info;
    int rc = fs_whole_stat(courier->store->client, message->event->file, &info);

    if (rc == 0 && object_describe(&info, object) == OBJECT_FILE) {
        *event = *message->event;
        object_identify(object, message->key,
                        event->is_versioned ? OBJECT_CURRENT
                                            : OBJECT_UNVERSIONED);
        rc = object->has_md5 ? screen(courier, arena, message, object) : 0;
        event->size = object->size;
        event->etag = object->etag;
        event->version_id = object->version != 0 ? object->version_id : nullptr;
        message->event = event;
    }
    fs_info_clear(&info);
    return rc == -ENOENT || rc > 0 ? 0 : rc;
}

/* Errors: -ENODATA there is none; those of client/api/fs_whole.h */
static int next_message(struct courier *courier,
                        struct arena *arena,
                        struct message *ret_message)
{
    const int64_t now_ns = clock_real_ns();
    int rc;

    *ret_message = (struct message){ .time_ns = now_ns };
    rc = queue_peek(&courier->queue, arena, ret_message);
    courier->metrics[COURIER_DELAY_S] =
        (uint64_t)MAX(now_ns / NS_PER_S - ret_message->time_ns / NS_PER_S, 0);
    if (rc == -EILSEQ && !courier->is_at_damage) {
        courier_report_gap(courier,
                           "a file of their queue is damaged or missing");
    }
    courier->is_at_damage = rc == -EILSEQ;
    if (rc == -EILSEQ) {
        *ret_message = (struct message){ .time_ns = now_ns };
        return 0;
    }
    return rc == 0 && ret_message->event != nullptr &&
                   ret_message->event->file != 0
               ? describe_file(courier, arena, ret_message)
               : rc;
}

static const char *describe_for_log(struct arena *arena,
                                    const struct message *message)
{
    const struct object_event *event = message->event;

    return event != nullptr ? arena_printf(arena, "event=%s object=%s",
                                           event_rules_type_name(event->type),
                                           url_encode_path(arena, event->path))
                            : "event=" MESSAGE_GAP;
}

/* Make one attempt. Errors: -ENODATA the queue is empty; any other: try again
 */
static int send_next(struct courier *courier, struct arena *arena)
{
    struct errmsg msg = { "out of memory" };
    const char *subject = "event=unknown";
    struct message message;
    uint64_t n_dropped;
    int rc = next_message(courier, arena, &message);

    if (rc == -ENODATA) {
        return rc;
    }
    if (rc == 0) {
        const char *json = message_format(arena, &message);

        subject = describe_for_log(arena, &message);
        rc = json != nullptr ? webhook_client_post(courier->client, json, &msg)
                             : -EIO;
    } else {
        errmsg_set(&msg, "cannot read the queue or the object: %s",
                   err_text(rc));
        rc = -EIO;
    }
    courier->metrics[rc == 0 ? COURIER_SENT : COURIER_FAILURES]++;
    if (rc == -EBADMSG) {
        log_warn("dropped an event webhook=%s %s error=\"%s\"",
                 courier->webhook->name, subject, msg.text);
        courier->metrics[COURIER_DROPPED]++;
        rc = 0;
    }
    if (rc == 0) {
        queue_pop(&courier->queue);
    } else if (!worker_is_stopping(&courier->sender) &&
               log_limit_allow(&courier->sender_warnings, WARN_PERIOD_MS,
                               &n_dropped)) {
        log_warn("cannot deliver an event, will retry webhook=%s error=\"%s\" "
                 "%s suppressed=%" PRIu64,
                 courier->webhook->name, msg.text, subject, n_dropped);
    }
    return rc;
}

static int64_t run_sender(void *context)
{
    struct courier *courier = context;
    struct arena arena = { 0 };
    int64_t now_ms = clock_mono_ms();
    int rc;

    assert((courier->retry_ms == 0) == (courier->failing_ms == 0));
    if (now_ms < courier->retry_ms) {
        return courier->retry_ms - now_ms;
    }
    if (courier->retry_ms == 0) {
        courier->first_try_ms = now_ms;
    }
    rc = send_next(courier, &arena);
    arena_close(&arena);
    now_ms = clock_mono_ms();
    if (now_ms >= courier->marked_ms + MARK_PERIOD_MS) {
        queue_mark(&courier->queue);
        courier->marked_ms = now_ms;
    }
    if (rc == 0 || rc == -ENODATA) {
        courier->failing_ms = 0;
        courier->retry_ms = 0;
    } else {
        courier->failing_ms = MAX(now_ms - courier->first_try_ms, RETRY_MS_MIN);
        courier->retry_ms = now_ms + MIN(courier->failing_ms, RETRY_MS_MAX);
    }
    return rc == -ENODATA ? WORKER_NO_TIMER : 0;
}

int courier_start_sender(struct courier *courier)
{
    int rc = queue_init(&courier->queue, courier->store, courier->webhook);

    courier->sender = (struct worker){ 0 };
    courier->failing_ms = 0;
    courier->retry_ms = 0;
    return rc != 0 ? rc
                   : worker_start(&courier->sender, "webhook-send", run_sender,
                                  courier, 0);
}

void courier_stop_sender(struct courier *courier)
{
    worker_stop(&courier->sender);
    queue_mark(&courier->queue);
    queue_close(&courier->queue);
    courier->metrics[COURIER_DELAY_S] = 0;
}
