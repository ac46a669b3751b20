#include "gateway/events/message.h"

#include <assert.h>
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

static const char *format_time(struct arena *arena, int64_t time_ns)
{
    return date_format_iso_ms(arena, MAX(time_ns, 0) / (NS_PER_S / MS_PER_S));
}

/* clang-format off */
static json_t *pack_object(struct arena *arena, const struct message *message)
{
    const struct object_event *event = message->event;
    bool is_created = event->type < GABION__S3__EVENT_TYPE__DELETE;

    return json_pack("{ss so* ss* ss* ss}",
        "key", encode_key(arena, message->key),
        "size", is_created ? json_integer((json_int_t)event->size) : nullptr,
        "eTag", event->etag != nullptr ? text_trim(arena, event->etag, "\"") : nullptr,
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
    return json_pack("{ss ss ss ss ss s{ss} s{ss} s{ss ss} so}",
        "eventVersion", "2.1",
        "eventSource", "aws:s3",
        "awsRegion", as_utf8(arena, message->region),
        "eventTime", format_time(arena, message->time_ns),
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
    const struct object_event *event = message->event;
    Gabion__S3__Cause unknown;
    json_t *root;
    char *text;

    gabion__s3__cause__init(&unknown);
    if (event == nullptr) { /* a loop over the records does not fail for this */
        root = json_pack("{s[] ss ss}", "Records", "Event", MESSAGE_GAP, "Time",
                         format_time(arena, message->time_ns));
    } else {
        root = json_pack(
            "{s[o]}", "Records",
            pack_record(arena, message,
                        event->cause != nullptr ? event->cause : &unknown));
    }
    text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    arena_defer(arena, free, text);
    return text;
}

/* --------------------------------------------------------- the stored form */

/* Each field is a text that ends with a NUL. */
enum field {
    FIELD_KIND,
    FIELD_TIME,
    FIELD_SEQUENCER,
    FIELD_TYPE, /* a gap has only the earlier fields */
    FIELD_SIZE,
    FIELD_FILE,
    FIELD_IS_VERSIONED,
    FIELD_BUCKET,
    FIELD_KEY,
    FIELD_ETAG,
    FIELD_VERSION_ID,
    FIELD_OWNER,
    FIELD_REGION,
    FIELD_RULE_ID,
    FIELD_HOST,
    FIELD_USER,
    FIELD_ADDRESS,
    FIELD_REQUEST_ID,
    N_FIELDS
};

#define KIND_EVENT "event"
#define KIND_GAP   "gap"

static const char *to_hex(struct arena *arena, uint64_t number)
{
    return arena_printf(arena, "%" PRIx64, number);
}

static uint64_t from_hex(const char *text)
{
    return strtoull(text, nullptr, 16);
}

const char *message_pack(struct arena *arena,
                         const struct message *message,
                         size_t *ret_size)
{
    const struct object_event *event = message->event;
    const char *fields[N_FIELDS] = {
        [FIELD_KIND] = event != nullptr ? KIND_EVENT : KIND_GAP,
        [FIELD_TIME] = to_hex(arena, (uint64_t)message->time_ns),
        [FIELD_SEQUENCER] = to_hex(arena, message->sequencer),
        [FIELD_BUCKET] = message->bucket,
        [FIELD_KEY] = message->key,
        [FIELD_OWNER] = message->owner,
        [FIELD_REGION] = message->region,
        [FIELD_RULE_ID] = message->rule_id,
        [FIELD_HOST] = message->host,
    };
    struct text text = { .arena = arena };

    if (event != nullptr) {
        /* Otherwise the message would be damaged when it is unpacked. */
        assert(event->type <= GABION__S3__EVENT_TYPE__DELETE_MARKER);
        fields[FIELD_TYPE] = to_hex(arena, event->type);
        fields[FIELD_SIZE] = to_hex(arena, event->size);
        fields[FIELD_FILE] = to_hex(arena, event->file);
        fields[FIELD_IS_VERSIONED] = to_hex(arena, event->is_versioned);
        fields[FIELD_ETAG] = event->etag;
        fields[FIELD_VERSION_ID] = event->version_id;
    }
    if (event != nullptr && event->cause != nullptr) {
        fields[FIELD_USER] = event->cause->user;
        fields[FIELD_ADDRESS] = event->cause->address;
        fields[FIELD_REQUEST_ID] = event->cause->request_id;
    }
    for (size_t i = 0; i < (event != nullptr ? N_FIELDS : FIELD_TYPE); i++) {
        text_add(&text, fields[i] != nullptr ? fields[i] : "");
        text_add_bytes(&text, "", 1);
    }
    *ret_size = text.size;
    return text.data;
}

static const char *unless_empty(const char *text)
{
    return text[0] != '\0' ? text : nullptr;
}

static const struct object_event *unpack_event(struct arena *arena,
                                               char *const fields[N_FIELDS])
{
    struct object_event *event = ARENA_NEW(arena, struct object_event, 1);
    Gabion__S3__Cause *cause = ARENA_NEW(arena, Gabion__S3__Cause, 1);

    gabion__s3__cause__init(cause);
    cause->user = fields[FIELD_USER];
    cause->address = fields[FIELD_ADDRESS];
    cause->request_id = fields[FIELD_REQUEST_ID];
    *event = (struct object_event){
        .type = (Gabion__S3__EventType)from_hex(fields[FIELD_TYPE]),
        .path = arena_printf(arena, "%s/%s", fields[FIELD_BUCKET],
                             fields[FIELD_KEY]),
        .size = from_hex(fields[FIELD_SIZE]),
        .etag = unless_empty(fields[FIELD_ETAG]),
        .version_id = unless_empty(fields[FIELD_VERSION_ID]),
        .cause = cause,
        .file = from_hex(fields[FIELD_FILE]),
        .is_versioned = from_hex(fields[FIELD_IS_VERSIONED]) != 0,
    };
    return event;
}

size_t message_unpack(struct arena *arena,
                      const char *data,
                      size_t size,
                      struct message *ret_message)
{
    const bool is_gap =
        size >= sizeof KIND_GAP && memcmp(data, KIND_GAP, sizeof KIND_GAP) == 0;
    char *fields[N_FIELDS] = { nullptr };
    size_t used = 0;

    for (size_t i = 0; i < (is_gap ? FIELD_TYPE : N_FIELDS); i++) {
        size_t length = strnlen(&data[used], size - used);

        if (length == size - used) {
            return 0;
        }
        fields[i] = arena_strdup(arena, &data[used]);
        used += length + 1;
    }
    if (!is_gap && (strcmp(fields[FIELD_KIND], KIND_EVENT) != 0 ||
                    from_hex(fields[FIELD_TYPE]) >
                        GABION__S3__EVENT_TYPE__DELETE_MARKER)) {
        return 0;
    }
    *ret_message = (struct message){
        .event = is_gap ? nullptr : unpack_event(arena, fields),
        .bucket = fields[FIELD_BUCKET],
        .key = fields[FIELD_KEY],
        .owner = fields[FIELD_OWNER],
        .region = fields[FIELD_REGION],
        .rule_id = fields[FIELD_RULE_ID],
        .host = fields[FIELD_HOST],
        .time_ns = (int64_t)from_hex(fields[FIELD_TIME]),
        .sequencer = from_hex(fields[FIELD_SEQUENCER]),
    };
    return used;
}
