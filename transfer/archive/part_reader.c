#include "transfer/archive/part_reader.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"

/* A request reads ahead by a quarter of the streak, and at least this much. */
constexpr uint64_t AHEAD_MIN = UINT64_C(64) << 10;
constexpr uint64_t STREAK_FULL = UINT64_C(4) * STORE_FILE_SIZE_MAX;

static int note_size(void *context, const char *name, uint64_t size)
{
    struct part_reader *reader = context;
    struct backup_id part;

    if (manifest_has_part(reader->manifest, name) &&
        manifest_parse_name(name, &part) != nullptr &&
        size <= STORE_FILE_SIZE_MAX) {
        reader->starts[part.number + 1] = size;
    }
    return 0;
}

/* A missing part counts as one destroyed byte. */
static int list_parts(struct part_reader *reader, struct errmsg *msg)
{
    size_t n_parts = manifest_n_parts(reader->manifest);
    int rc;

    reader->starts = calloc(n_parts + 1, sizeof *reader->starts);
    if (reader->starts == nullptr) {
        return -ENOMEM;
    }
    rc = reader->store->list(reader->store,
                             manifest_name(reader->manifest->id, "").text,
                             note_size, reader, msg);
    for (size_t i = 0; i < n_parts; i++) {
        reader->lacks_parts |= reader->starts[i + 1] == 0;
        reader->starts[i + 1] =
            reader->starts[i] + MAX(reader->starts[i + 1], 1);
    }
    return rc;
}

/* The part that has this byte, or else the last one. */
static uint32_t index_of(const struct part_reader *reader, uint64_t offset)
{
    uint32_t low = 0;
    uint32_t high = manifest_n_parts(reader->manifest);

    while (high - low > 1) {
        uint32_t middle = low + (high - low) / 2;

        *(reader->starts[middle] <= offset ? &low : &high) = middle;
    }
    return low;
}

static uint64_t size_of(const struct part_reader *reader, uint32_t index)
{
    return reader->starts[index + 1] - reader->starts[index];
}

static uint64_t find_part(void *context, uint64_t offset)
{
    const struct part_reader *reader = context;

    return offset > 0 ? reader->starts[index_of(reader, offset - 1) + 1] : 0;
}

static uint64_t start_of(const struct part_reader *reader,
                         const struct part_window *window)
{
    return reader->starts[window->index] + window->range.offset;
}

static bool has_byte(const struct part_reader *reader,
                     const struct part_window *window,
                     uint64_t offset)
{
    return offset >= start_of(reader, window) &&
           offset - start_of(reader, window) < window->bytes.size;
}

/* Fill `next`. After a bad sector, small requests find what is still readable.
 */
static int fetch(void *context, struct errmsg *msg)
{
    struct part_reader *reader = context;
    struct part_window *window = &reader->next;
    struct store_buffer *bytes = &window->bytes;
    const struct store_range wanted = window->range;
    const struct stored_name name =
        manifest_part_name(reader->manifest, window->index);
    struct errmsg why = { "" };
    int rc = reader->store->get_range(reader->store, name.text, &window->range,
                                      bytes, &why);

    window->fault.text[0] = '\0';
    if (rc == 0 && window->range.offset + bytes->size > wanted.offset) {
        bytes->size = MIN(bytes->size, size_of(reader, window->index) -
                                           window->range.offset);
        return 0;
    }
    bytes->size = 0;
    window->range = wanted;
    if (rc != 0 && rc != -ENOENT && rc != -EFBIG && rc != -EBADMSG) {
        *msg = why;
        return rc;
    }
    if (rc == -EBADMSG && wanted.size > AHEAD_MIN) {
        reader->streak = 0;
        window->range.size = AHEAD_MIN;
        return fetch(reader, msg);
    }
    window->fault = why;
    rc = ARRAY_RESERVE(&bytes->data, &bytes->capacity, wanted.size);
    if (rc == 0) {
        memset(bytes->data, 0, wanted.size);
        bytes->size = wanted.size;
    }
    return rc;
}

/* Let `next` request `size` bytes and those ahead, as far as one part has them.
 */
static void aim(struct part_reader *reader, uint64_t offset, size_t size)
{
    uint32_t index = index_of(reader, offset);
    uint64_t ahead = MAX(reader->streak / 4, AHEAD_MIN);

    reader->next.index = index;
    reader->next.range =
        (struct store_range){ offset - reader->starts[index],
                              MIN(size + ahead,
                                  reader->starts[index + 1] - offset) };
}

static uint64_t current_end(const struct part_reader *reader)
{
    return start_of(reader, &reader->current) + reader->current.bytes.size;
}

/* The next part is fetched in the background once the streak covers it. */
static void read_ahead(struct part_reader *reader)
{
    uint32_t index = reader->current.index + 1;

    reader->is_fetching = index < manifest_n_parts(reader->manifest) &&
                          current_end(reader) == reader->starts[index] &&
                          reader->streak / 4 >= size_of(reader, index) &&
                          !has_byte(reader, &reader->next, current_end(reader));
    if (reader->is_fetching) {
        aim(reader, current_end(reader), 0);
        part_job_start(&reader->job);
    }
}

static int move_window(struct part_reader *reader,
                       uint64_t offset,
                       size_t size,
                       struct errmsg *msg)
{
    const struct part_window used = reader->current;
    int rc = reader->is_fetching ? part_job_wait(&reader->job, msg) : 0;

    if (offset == current_end(reader)) {
        reader->streak += used.bytes.size;
    } else if (reader->is_selective) {
        reader->streak = 0;
    }
    if (rc == 0 && !has_byte(reader, &reader->next, offset)) {
        aim(reader, offset, size);
        rc = fetch(reader, msg);
    }
    if (rc != 0) {
        return rc;
    }
    reader->current = reader->next;
    reader->next = used;
    if (reader->damage.text[0] == '\0') {
        reader->damage = reader->current.fault;
    }
    read_ahead(reader);
    return 0;
}

static int read_bytes(void *context,
                      uint64_t offset,
                      void *data,
                      size_t size,
                      struct errmsg *msg)
{
    struct part_reader *reader = context;
    const struct meter_amount amount = {
        .size = MIN(size, reader->manifest->size - reader->counted_size)
    };

    if (reader->is_interrupted != nullptr && reader->is_interrupted()) {
        errmsg_set(msg, "interrupted");
        return -EINTR;
    }
    for (size_t done = 0, n; done < size; done += n, offset += n) {
        int rc = has_byte(reader, &reader->current, offset)
                     ? 0
                     : move_window(reader, offset, size - done, msg);

        if (rc != 0) {
            return rc;
        }
        n = MIN(size - done, current_end(reader) - offset);
        memcpy((uint8_t *)data + done,
               reader->current.bytes.data +
                   (offset - start_of(reader, &reader->current)),
               n);
    }
    reader->counted_size += amount.size;
    if (reader->meter != nullptr) {
        meter_add(reader->meter, amount);
    }
    return 0;
}

static bool is_header_of(const struct stream_header *header,
                         const struct backup *backup)
{
    return header->origin == backup->manifest.origin &&
           header->base_origin ==
               (backup->base != nullptr ? backup->base->manifest.origin : 0) &&
           header->is_encrypted == (backup->manifest.key_id != 0) &&
           strcmp(header->name, backup->manifest.name) == 0 &&
           header->start.node == 0 && header->start.offset == 0;
}

int part_reader_open_parts(struct part_reader *reader,
                           const struct manifest *manifest,
                           struct errmsg *msg)
{
    int rc;

    assert(reader->manifest == nullptr);
    reader->manifest = manifest;
    reader->job = (struct part_job){ .run = fetch, .context = reader };
    reader->streak = reader->is_selective ? 0 : STREAK_FULL;
    rc = list_parts(reader, msg);
    if (rc == 0) {
        const struct stream_storage storage = {
            read_bytes, find_part, reader,
            reader->starts[manifest_n_parts(reader->manifest)]
        };

        rc = stream_reader_new_stored(storage, reader->key, &reader->stream,
                                      msg);
    }
    return rc;
}

int part_reader_open(struct part_reader *reader,
                     const struct backup *backup,
                     struct errmsg *msg)
{
    int rc;

    assert(backup->chain_length > 0);
    rc = part_reader_open_parts(reader, &backup->manifest, msg);
    if (rc == 0 &&
        !is_header_of(stream_reader_header(reader->stream), backup)) {
        errmsg_set(msg, "the stream belongs to another backup");
        rc = -EBADMSG;
    }
    return rc;
}

static void locate(const struct part_reader *reader,
                   struct stream_damage damage,
                   struct errmsg *msg)
{
    errmsg_set(
        msg, "%s/%s: %s", reader->store->location,
        manifest_part_name(reader->manifest, index_of(reader, damage.offset))
            .text,
        damage.why.text);
}

int part_reader_close(struct part_reader *reader, int rc, struct errmsg *msg)
{
    struct stream_damage damage = { 0 };

    (void)part_job_wait(&reader->job, nullptr);
    if (reader->stream != nullptr) {
        damage = *stream_reader_damage(reader->stream);
        if (damage.why.text[0] == '\0') {
            damage.offset = start_of(reader, &reader->current);
        } else if (reader->damage.text[0] == '\0') {
            locate(reader, damage, &reader->damage);
        }
    }
    if (rc == -EBADMSG && reader->lacks_parts) {
        errmsg_set(msg, "parts of the backup of %s are missing in %s/%s",
                   reader->manifest->name, reader->store->location,
                   manifest_name(reader->manifest->id, "").text);
    } else if (rc == -EBADMSG && reader->current.bytes.size > 0) {
        locate(reader, (struct stream_damage){ damage.offset, *msg }, msg);
    }
    stream_reader_free(reader->stream);
    free(reader->starts);
    free(reader->current.bytes.data);
    free(reader->next.bytes.data);
    *reader = (struct part_reader){ .store = reader->store,
                                    .key = reader->key,
                                    .meter = reader->meter,
                                    .damage = reader->damage,
                                    .is_interrupted = reader->is_interrupted };
    return rc;
}
