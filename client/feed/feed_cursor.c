/* A cursor is a FeedCursor and its CRC-32C, in hexadecimal. */
#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/checksum.h"
#include "common/encoding.h"

#include "client/feed/feed_impl.h"

constexpr unsigned CURSOR_BYTES_MAX = 32u * (SHARDS_MAX + 1);

static uint32_t sum_of(const uint8_t *bytes, size_t size)
{
    return htole32(checksum_crc32c(bytes, size));
}

char *feed_cursor(const struct feed *feed)
{
    Gabion__FeedCursor cursor = GABION__FEED_CURSOR__INIT;
    Gabion__FeedPosition positions[SHARDS_MAX];
    Gabion__FeedPosition *pointers[SHARDS_MAX];
    uint8_t bytes[CURSOR_BYTES_MAX];
    uint32_t sum;
    size_t size;
    char *text;

    cursor.cluster = feed->meta->cluster;
    cursor.position = pointers;
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        positions[i] = feed->shards[i].passed;
        pointers[i] = &positions[i];
        cursor.n_position = positions[i].epoch != 0 ? i + 1 : cursor.n_position;
    }
    assert(gabion__feed_cursor__get_packed_size(&cursor) + sizeof sum <=
           sizeof bytes);
    size = gabion__feed_cursor__pack(&cursor, bytes);
    sum = sum_of(bytes, size);
    memcpy(&bytes[size], &sum, sizeof sum);
    text = malloc(ENCODING_HEX_SIZE(size + sizeof sum));
    if (text != nullptr) {
        encoding_to_hex(bytes, size + sizeof sum, text);
    }
    return text;
}

/* NULL if the text is damaged. */
static Gabion__FeedCursor *decode(const char *text)
{
    uint8_t bytes[CURSOR_BYTES_MAX];
    size_t size = strlen(text) / 2;
    uint32_t sum;

    if (size <= sizeof sum || size > sizeof bytes ||
        encoding_from_hex(text, size, bytes) != 0) {
        return nullptr;
    }
    size -= sizeof sum;
    memcpy(&sum, &bytes[size], sizeof sum);
    return sum == sum_of(bytes, size)
               ? gabion__feed_cursor__unpack(nullptr, size, bytes)
               : nullptr;
}

int feed_cursor_load(struct feed *feed, const char *text, struct errmsg *msg)
{
    Gabion__FeedCursor *cursor = decode(text);
    int rc = -EINVAL;

    if (cursor == nullptr || cursor->n_position > SHARDS_MAX) {
        errmsg_set(msg, "the cursor is damaged");
    } else if (cursor->cluster != feed->meta->cluster) {
        errmsg_set(msg, "the cursor belongs to another cluster");
    } else {
        for (size_t i = 0; i < cursor->n_position; i++) {
            struct feed_shard *shard = &feed->shards[i];

            shard->passed.epoch = cursor->position[i]->epoch;
            shard->passed.offset = cursor->position[i]->offset;
            shard->fetched = shard->passed;
        }
        rc = 0;
    }
    gabion__feed_cursor__free_unpacked(cursor, nullptr);
    return rc;
}

bool feed_is_before(const struct feed *feed,
                    const struct feed_event *event,
                    const char *cursor)
{
    const struct feed_item *item = feed_shard_head(&feed->shards[event->shard]);
    Gabion__FeedCursor *other = decode(cursor);
    bool is_before;

    assert(item != nullptr && event->kind != FEED_GAP);
    is_before = other != nullptr && event->shard < other->n_position &&
                other->position[event->shard]->epoch == item->epoch &&
                other->position[event->shard]->offset >= event->position;
    gabion__feed_cursor__free_unpacked(other, nullptr);
    return is_before;
}

bool feed_has_passed(const struct feed *feed, const char *cursor)
{
    Gabion__FeedCursor *other = decode(cursor);
    size_t n = other != nullptr ? other->n_position : 0;
    bool has_passed = true;

    for (size_t i = 0; has_passed && i < n && i < SHARDS_MAX; i++) {
        const Gabion__FeedPosition *passed = &feed->shards[i].passed;

        has_passed = passed->epoch != other->position[i]->epoch ||
                     passed->offset >= other->position[i]->offset;
    }
    gabion__feed_cursor__free_unpacked(other, nullptr);
    return has_passed;
}
