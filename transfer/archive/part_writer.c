#include "transfer/archive/part_writer.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/snapshot/snapshot_client.h"
#include "common/random.h"

#include "transfer/archive/part_job.h"

struct part_writer {
    const struct archive *archive; /* borrowed */
    size_t part_size;
    /* In the names of the parts, so that a late request of an earlier process
     * cannot replace one. */
    uint32_t run;
    struct store_buffer filling;

    struct part_job job;   /* uses the members below while it runs */
    struct backup *backup; /* borrowed */
    struct store_buffer storing;
    struct stream_mark mark; /* at the end of `storing`; "": none */
};

static int store_part(void *context, struct errmsg *msg)
{
    struct part_writer *writer = context;
    struct manifest *manifest = &writer->backup->manifest;
    struct store *store = writer->archive->store;
    uint32_t index = manifest_n_parts(manifest);
    int rc =
        index == 0 ? manifest_put(manifest, MANIFEST_PARTIAL, store, msg) : 0;

    if (rc == 0) {
        rc = manifest_add_part(manifest, writer->run, writer->storing.size);
    }
    if (rc == 0) {
        rc = store->put(store, manifest_part_name(manifest, index).text,
                        writer->storing.data, writer->storing.size, msg);
    }
    if (rc == 0 && *writer->mark.text != '\0') {
        manifest->mark = writer->mark;
        rc = manifest_put(manifest, MANIFEST_PARTIAL, store, msg);
    }
    return rc;
}

static int end_part(struct part_writer *writer,
                    const struct stream_mark *mark,
                    struct errmsg *msg)
{
    const struct store_buffer full = writer->filling;
    int rc = part_job_wait(&writer->job, msg);

    if (rc == 0 && full.size > 0) {
        writer->filling = writer->storing;
        writer->filling.size = 0;
        writer->storing = full;
        writer->mark = mark != nullptr ? *mark : (struct stream_mark){ "" };
        part_job_start(&writer->job);
    }
    return rc;
}

static int write_frame(void *context,
                       const void *data,
                       size_t size,
                       const struct stream_mark *mark,
                       struct errmsg *msg)
{
    struct part_writer *writer = context;
    bool ends_part =
        mark != nullptr && writer->filling.size + size >= writer->part_size;
    const uint8_t *next = data;
    int rc = 0;

    while (rc == 0 && size > 0) {
        size_t length = MIN(size, 2 * writer->part_size - writer->filling.size);

        rc = length > 0 ? store_buffer_add(&writer->filling, next, length)
                        : end_part(writer, nullptr, msg);
        next += length;
        size -= length;
    }
    return rc == 0 && ends_part ? end_part(writer, mark, msg) : rc;
}

int part_writer_new(const struct archive *archive,
                    struct backup *backup,
                    size_t part_size,
                    struct part_writer **ret_writer)
{
    struct part_writer *writer = malloc(sizeof *writer);

    assert(part_size > 0 && part_size <= PART_SIZE_MAX);
    if (writer == nullptr) {
        return -ENOMEM;
    }
    *writer =
        (struct part_writer){ .archive = archive,
                              .part_size = part_size,
                              .run = (uint32_t)random_id(),
                              .job = { .run = store_part, .context = writer },
                              .backup = backup };
    backup->has_all_parts = false;
    *ret_writer = writer;
    return 0;
}

void part_writer_free(struct part_writer *writer)
{
    if (writer != nullptr) {
        (void)part_job_wait(&writer->job, nullptr);
        free(writer->filling.data);
        free(writer->storing.data);
        free(writer);
    }
}

struct stream_sink part_writer_sink(struct part_writer *writer)
{
    return (struct stream_sink){ write_frame, writer };
}

static int note_unreadable(void *context, uint64_t ino, struct errmsg *msg)
{
    struct part_writer *writer = context;
    int rc = part_job_wait(&writer->job, msg);

    return rc != 0 ? rc
                   : manifest_add_unreadable(&writer->backup->manifest, ino);
}

void part_writer_attach(struct part_writer *writer, struct send_config *send)
{
    const struct backup *base = writer->backup->base;

    send->sink = part_writer_sink(writer);
    send->is_stored = true;
    send->note_unreadable = note_unreadable;
    /* Release 0.3.0 has stored no locks, whatever the cluster's level. */
    send->sends_all_locks = base != nullptr && base->manifest.source == 0;
    send->resent = base != nullptr ? base->manifest.unreadable : nullptr;
    send->n_resent = base != nullptr ? base->manifest.n_unreadable : 0;
}

int part_writer_finish(struct part_writer *writer, struct errmsg *msg)
{
    struct manifest *manifest = &writer->backup->manifest;
    int rc = end_part(writer, nullptr, msg);

    if (rc == 0) {
        rc = part_job_wait(&writer->job, msg);
    }
    if (rc == 0) {
        rc = archive_check_parts(writer->archive, writer->backup, msg);
    }
    if (rc == 0) {
        manifest->mark.text[0] = '\0';
        rc = manifest_put(manifest, MANIFEST_COMPLETE, writer->archive->store,
                          msg);
    }
    return rc;
}
