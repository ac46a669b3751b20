#include "gateway/events/message.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "gateway/events/event_rules.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"

/* Parsers insist on an address. */
#define UNKNOWN_ADDRESS "0.0.0.0"

static const char *encode_key(struct arena *arena, const char *key)
{
    struct text text = { .arena = arena };

    for (const char *c = url_encode_path(arena, key); *c != '\0'; c++) {
        if (text_starts_with(c, "%20")) {
            text_add_char(&text, '+');
            c += 2;
        } else {
            text_add_char(&text, *c);
        }
    }
    return text_get(&text);
}

/* JSON cannot express other bytes, and an event must never fail for them. */
static const char *as_utf8(struct arena *arena, const char *text)
{
    return utf8_is_valid(text) ? text : url_encode(arena, text);
}

/* clang-format off */
static json_t *pack_object(struct arena *arena, const struct message *message)
{
    const struct object_event *event = message->event;
    bool is_created = event->type < GABION__S3__EVENT_TYPE__DELETE;

    return json_pack("{ss so* ss* ss* ss}",
        "key", encode_key(arena, message->key),
        "size", is_created ? json_integer((json_int_t)event->size) : NULL,
        "eTag", event->etag != NULL ? text_trim(arena, event->etag, "\"") : NULL,
        "versionId", event->version_id,
        "sequencer", arena_printf(arena, "%016" PRIX64, message->sequencer));
}

static json_t *pack_s3(struct arena *arena, const struct message *message)
{
    return json_pack("{ss ss s{ss s{ss} ss+} so}",
        "s3SchemaVersion", "1.0",
        "configurationId", as_utf8(arena, message->rule_id),
        "bucket",
            "name", message->bucket,
            "ownerIdentity", "principalId", message->owner,
            "arn", "arn:aws:s3:::", message->bucket,
        "object", pack_object(arena, message));
}

static json_t *pack_record(struct arena *arena,
                           const struct message *message,
                           const Gabion__S3__Cause *cause)
{
    int64_t time_ms = MAX(message->time_ns, 0) / (NS_PER_S / MS_PER_S);

    return json_pack("{ss ss ss ss ss s{ss} s{ss} s{ss ss} so}",
        "eventVersion", "2.1",
        "eventSource", "aws:s3",
        "awsRegion", as_utf8(arena, message->region),
        "eventTime", date_format_iso_ms(arena, time_ms),
        "eventName", event_rules_type_name(message->event->type),
        "userIdentity", "principalId", as_utf8(arena, cause->user),
        "requestParameters", "sourceIPAddress",
            cause->address[0] != '\0' ? as_utf8(arena, cause->address)
                                      : UNKNOWN_ADDRESS,
        "responseElements",
            "x-amz-request-id", as_utf8(arena, cause->request_id),
            "x-amz-id-2", as_utf8(arena, message->host),
        "s3", pack_s3(arena, message));
}
/* clang-format on */

const char *message_format(struct arena *arena, const struct message *message)
{
    const Gabion__S3__Cause *cause = message->event->cause;
    Gabion__S3__Cause unknown;
    json_t *root;
    char *text;

    gabion__s3__cause__init(&unknown);
    root = json_pack(
        "{s[o]}", "Records",
        pack_record(arena, message, cause != NULL ? cause : &unknown));
    text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    arena_defer(arena, free, text);
    return text;
}
