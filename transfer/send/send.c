#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "cluster/meta/property_table.h"
#include "common/mix64.h"

#include "transfer/diff/diff.h"
#include "transfer/send/send_impl.h"

/* A stream has attributes, xattrs and whole annotations. Of a storage policy,
 * the receiver applies only the encryption. */
PROPERTY_ASSERT(PERMISSIONS, SEND, COPY);
PROPERTY_ASSERT(PROTECTION, SEND, COPY);
PROPERTY_ASSERT(OTHER_FLAGS, SEND, COPY);
PROPERTY_ASSERT(BIRTH, SEND, COPY);
PROPERTY_ASSERT(BUCKET_OWNER, SEND, COPY);
PROPERTY_ASSERT(BUCKET_POLICY, SEND, COPY);
PROPERTY_ASSERT(VERSIONING, SEND, COPY);
PROPERTY_ASSERT(LIFECYCLE, SEND, COPY);
PROPERTY_ASSERT(NOTIFICATIONS, SEND, COPY);
PROPERTY_ASSERT(OBJECT_LOCK, SEND, COPY);
PROPERTY_ASSERT(OBJECT_ACL, SEND, COPY);
PROPERTY_ASSERT(VOLUME, SEND, COPY);
PROPERTY_ASSERT(ENCRYPTION, SEND, STRONGER);
PROPERTY_ASSERT(POLICY, SEND, DROP);
PROPERTY_ASSERT(TIERS, SEND, DROP);
PROPERTY_ASSERT(SCHEDULE, SEND, DROP);
PROPERTY_ASSERT(MIRROR, SEND, DROP);

uint64_t send_origin(const Gabion__Snapshot *snapshot, uint64_t root)
{
    if (root != snapshot->directory) {
        return mix64(snapshot->id ^ mix64(root)) | 1;
    }
    return snapshot->origin != 0 ? snapshot->origin : snapshot->id;
}

static int refuse_token(const struct sender *sender)
{
    errmsg_set(sender->msg,
               "the resume token is of another transfer: give the same "
               "snapshots as before, or send without it");
    return -ESTALE;
}

static struct stream_header make_header(const struct sender *sender)
{
    const struct send_config *config = sender->config;
    const Gabion__Snapshot *snapshot = config->snapshot;
    struct stream_header header = {
        .origin = send_origin(snapshot, config->root),
        .created_ms = snapshot->origin_ms != 0 ? snapshot->origin_ms
                                               : snapshot->created_ms,
    };

    (void)snprintf(header.name, sizeof header.name, "%s", snapshot->name);
    (void)snprintf(header.path, sizeof header.path, "%s", config->path);
    if (config->base != nullptr) {
        header.base_origin =
            send_origin(config->base, config->base_root != 0 ? config->base_root
                                                             : config->root);
        (void)snprintf(header.base_name, sizeof header.base_name, "%s",
                       config->base->name);
    }
    return header;
}

static int take_token(struct sender *sender, const struct stream_header *header)
{
    const struct send_config *config = sender->config;

    if (config->resume != nullptr) {
        if (config->resume->origin != header->origin ||
            config->resume->base_origin != header->base_origin) {
            return refuse_token(sender);
        }
        sender->start = config->resume->next;
    }
    return 0;
}

static int find_start(struct sender *sender)
{
    const struct send_config *config = sender->config;
    uint64_t numbering = sender->plan.numbering;
    int rc = 0;

    if (config->mark != nullptr) {
        rc = stream_writer_continue(sender->writer, config->mark, numbering,
                                    &sender->start);
    } else if (config->resume != nullptr && config->resume->numbering != 0 &&
               config->resume->numbering != numbering) {
        rc = refuse_token(sender);
    }
    return rc == 0 && sender->start.node > sender->n_inodes
               ? refuse_token(sender)
               : rc;
}

static int check_plan(struct sender *sender)
{
    const struct send_config *config = sender->config;
    const char *fault = stream_plan_check(&sender->plan);

    if (fault != nullptr) {
        errmsg_set(sender->msg, "cannot send %s@%s: %s", config->path,
                   config->snapshot->name, fault);
        return -E2BIG;
    }
    if (sender->plan.has_encrypted_files && config->key == nullptr &&
        !config->allows_plaintext) {
        errmsg_set(sender->msg,
                   "%s@%s has encrypted files: give --key-file to encrypt the "
                   "stream, or --plaintext to send them decrypted",
                   config->path, config->snapshot->name);
        return -ENOKEY;
    }
    return 0;
}

static int write_stream(struct sender *sender)
{
    bool is_continued = sender->config->mark != nullptr;
    const struct stream_header header = make_header(sender);
    int rc = take_token(sender, &header);

    if (rc == 0) {
        rc = send_plan(sender);
    }
    if (rc == 0) {
        rc = find_start(sender);
    }
    if (rc == 0) {
        rc = send_survey(sender);
    }
    if (rc == 0 && !is_continued) {
        struct stream_header first = header;

        first.start = sender->start;
        rc = stream_writer_header(sender->writer, &first);
    }
    if (rc == 0) {
        rc = check_plan(sender);
    }
    if (rc == 0 && !is_continued) {
        rc = stream_writer_plan(sender->writer, &sender->plan);
    }
    if (rc == 0) {
        rc = send_contents(sender);
    }
    if (rc == 0 && sender->config->is_stored) {
        rc = stream_writer_spare(sender->writer, &header, &sender->plan);
    }
    return rc != 0 ? rc : stream_writer_end(sender->writer);
}

int send_stream(const struct send_config *config,
                struct send_totals *ret_totals,
                struct errmsg *msg)
{
    struct sender sender = { .config = config, .msg = msg };
    int rc;

    assert(config->mark == nullptr || config->resume == nullptr);
    *ret_totals = (struct send_totals){ 0 };
    if (config->base != nullptr &&
        config->base->number >= config->snapshot->number) {
        errmsg_set(msg, "the snapshot %s is not older than %s",
                   config->base->name, config->snapshot->name);
        return -EINVAL;
    }
    msg->text[0] = '\0';
    rc = stream_writer_new(config->sink, config->key, &sender.writer, msg);
    if (rc != 0) {
        return rc;
    }
    rc = write_stream(&sender);
    if (rc != 0 && msg->text[0] == '\0') {
        errmsg_set(msg, "cannot send %s@%s: %s", config->path,
                   config->snapshot->name, diff_error_text(rc));
    }
    if (config->progress != nullptr) {
        progress_clear(config->progress);
    }
    ret_totals->contents = sender.meter.done;
    ret_totals->n_unreadable = sender.n_unreadable;
    ret_totals->stream_size = stream_writer_size(sender.writer);
    for (size_t i = 0; i < sender.n_inodes; i++) {
        free(sender.inodes[i].ranges);
    }
    free(sender.inodes);
    stream_plan_close(&sender.plan);
    stream_writer_free(sender.writer);
    return rc;
}
