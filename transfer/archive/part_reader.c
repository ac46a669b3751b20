#include "transfer/archive/part_reader.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "transfer/archive/part_writer.h"

static int fetch_part(void *context, struct errmsg *msg)
{
    struct part_reader *reader = context;
    int rc = reader->store->get(
        reader->store,
        manifest_part_name(reader->manifest, reader->n_taken).text,
        2 * (size_t)PART_SIZE_MAX, &reader->next, msg);

    return rc == -ENOENT || rc == -EFBIG || rc == -EBADMSG ? -EIO : rc;
}

static int take_part(struct part_reader *reader, struct errmsg *msg)
{
    const struct store_buffer used = reader->current;
    int rc = reader->is_fetching ? part_job_wait(&reader->job, msg)
                                 : fetch_part(reader, msg);

    if (rc != 0) {
        return rc;
    }
    reader->current = reader->next;
    reader->next = used;
    reader->offset = 0;
    reader->n_taken++;
    /* A caller that reads only the plan seldom needs the second part. */
    reader->is_fetching = reader->n_taken > 1 &&
                          reader->n_taken < manifest_n_parts(reader->manifest);
    if (reader->is_fetching) {
        part_job_start(&reader->job);
    }
    return 0;
}

static int read_bytes(void *context,
                      void *data,
                      size_t size,
                      size_t *ret_size,
                      struct errmsg *msg)
{
    struct part_reader *reader = context;

    if (reader->is_interrupted != NULL && reader->is_interrupted()) {
        errmsg_set(msg, "interrupted");
        return -EINTR;
    }
    *ret_size = 0;
    while (reader->offset == reader->current.size) {
        int rc;

        if (reader->n_taken == manifest_n_parts(reader->manifest)) {
            return 0;
        }
        rc = take_part(reader, msg);
        if (rc != 0) {
            return rc;
        }
    }
    *ret_size = MIN(size, reader->current.size - reader->offset);
    memcpy(data, reader->current.data + reader->offset, *ret_size);
    reader->offset += *ret_size;
    if (reader->meter != NULL) {
        meter_add(reader->meter, (struct meter_amount){ .size = *ret_size });
    }
    return 0;
}

static bool is_header_of(const struct stream_header *header,
                         const struct backup *backup)
{
    return header->origin == backup->manifest.origin &&
           header->base_origin ==
               (backup->base != NULL ? backup->base->manifest.origin : 0) &&
           header->is_encrypted == (backup->manifest.key_id != 0) &&
           strcmp(header->name, backup->manifest.name) == 0 &&
           header->start.node == 0 && header->start.offset == 0;
}

int part_reader_open(struct part_reader *reader,
                     const struct backup *backup,
                     struct errmsg *msg)
{
    int rc;

    assert(reader->manifest == NULL && backup->chain_length > 0);
    reader->manifest = &backup->manifest;
    reader->job = (struct part_job){ .run = fetch_part, .context = reader };
    rc = stream_reader_new((struct stream_source){ read_bytes, reader },
                           reader->key, &reader->stream, msg);
    if (rc == 0 &&
        !is_header_of(stream_reader_header(reader->stream), backup)) {
        errmsg_set(msg, "the stream belongs to another backup");
        rc = -EBADMSG;
    }
    return rc;
}

int part_reader_close(struct part_reader *reader, int rc, struct errmsg *msg)
{
    stream_reader_free(reader->stream);
    (void)part_job_wait(&reader->job, NULL);
    if (rc == -EBADMSG && reader->n_taken > 0) {
        const struct errmsg why = *msg;

        errmsg_set(
            msg, "%s/%s: %s", reader->store->location,
            manifest_part_name(reader->manifest, reader->n_taken - 1).text,
            why.text);
    }
    free(reader->current.data);
    free(reader->next.data);
    *reader = (struct part_reader){ .store = reader->store,
                                    .key = reader->key,
                                    .meter = reader->meter,
                                    .is_interrupted = reader->is_interrupted };
    return rc;
}
