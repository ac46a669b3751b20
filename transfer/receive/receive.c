/* The token records the state of the directory:
 *
 *   none                  it is the user's, and must equal the stream's base
 *   without a numbering   its names are in any state: roll back first
 *   with a numbering      it has the goal's names, and the contents up to it
 *
 * Nothing is changed until the whole plan has been read and checked. */
#include <errno.h>
#include <stdlib.h>

#include "client/api/fs_whole.h"
#include "transfer/receive/receive_impl.h"
#include "transfer/send/send.h"

/* Of fs_whole_lock(): "receiver". */
constexpr uint64_t MUTEX_SLOT = 0x7265636569766572;

static struct receiver new_receiver(const struct receive_config *config,
                                    struct receive_totals *totals,
                                    struct errmsg *msg)
{
    *totals = (struct receive_totals){ 0 };
    msg->text[0] = '\0';
    return (struct receiver){ .config = config, .totals = totals, .msg = msg };
}

/* Returns `rc`. */
static int close_receiver(struct receiver *receiver, int rc)
{
    const struct receive_config *config = receiver->config;

    if (rc != 0 && receiver->msg->text[0] == '\0') {
        errmsg_set(receiver->msg, "cannot receive into %s: %s", config->path,
                   rc == -ESTALE ? err_text(rc) : diff_error_text(rc));
    }
    if (config->progress != nullptr) {
        progress_clear(config->progress);
    }
    fs_whole_unlock(receiver->mutex);
    snapshot_list_free(receiver->list);
    free(receiver->inodes);
    free(receiver->earlier.files);
    diff_close(&receiver->listing);
    free(receiver->foreign);
    return rc == -EINVAL ? -EIO : rc;
}

/* The mutex of a killed receiver on another machine ends with its session. */
static int lock_directory(struct receiver *receiver)
{
    const struct receive_config *config = receiver->config;
    int rc = fs_whole_lock(config->client, config->root, MUTEX_SLOT, true,
                           &receiver->mutex);

    if (rc == -ETIMEDOUT) {
        errmsg_set(receiver->msg, "another receiver is at work in %s",
                   config->path);
        return -EBUSY;
    }
    return rc;
}

/* Data that a failed transfer has left in this client must not arrive later. */
static int take_over(struct receiver *receiver)
{
    const struct receive_config *config = receiver->config;
    int rc = lock_directory(receiver);

    bulk_ignore_flags(config->client);
    if (!receive_is_exclusive(receiver)) {
        receiver->writer = bulk_writer(config->client);
    }
    if (rc == 0 && config->admit != nullptr) {
        rc = config->admit(config, receiver->msg);
    }
    if (rc == 0) {
        rc = fs_sync(config->client);
    }
    if (rc == 0) {
        rc = receive_load(receiver);
    }
    return rc != 0 ? rc : receive_clean_up(receiver);
}

/* ------------------------------------------------------------------ checks */

static int check_snapshots(struct receiver *receiver,
                           const struct stream_header *header)
{
    const struct receive_config *config = receiver->config;
    const Gabion__Snapshot *same =
        receive_find_origin(receiver, header->origin);

    if (same != nullptr) {
        errmsg_set(receiver->msg, "%s already has the snapshot %s",
                   config->path, same->name);
        return -EALREADY;
    }
    if (snapshot_list_find(receiver->list, config->root, header->name) !=
        nullptr) {
        errmsg_set(receiver->msg,
                   "%s has a different snapshot with the name %s: delete it "
                   "first",
                   config->path, header->name);
        return -EEXIST;
    }
    receiver->base = receive_find_origin(receiver, header->base_origin);
    if (header->base_origin != 0 && receiver->base == nullptr) {
        errmsg_set(receiver->msg,
                   "the stream is for another base: %s has not received the "
                   "snapshot %s@%s; send that first, or choose another --since",
                   config->path, header->path, header->base_name);
        return -ENOENT;
    }
    return 0;
}

static int check_unchanged(struct receiver *receiver, uint64_t base_origin)
{
    const struct receive_config *config = receiver->config;
    int rc = receive_compare(receiver, base_origin);
    struct errmsg why;

    if (rc != 0 || receiver->foreign == nullptr || config->is_forced) {
        return rc;
    }
    if (receiver->base != nullptr) {
        errmsg_set(&why, "has changed since the stream's base, the snapshot %s",
                   receiver->base->name);
    } else if (receiver->totals->token.origin != 0) {
        errmsg_set(&why, "has changed since the transfer began");
    } else {
        errmsg_set(&why, "is not empty, and this is a full stream");
    }
    errmsg_set(receiver->msg,
               "%s %s: --force replaces the contents of %s, and keeps them in "
               "a snapshot",
               receiver->foreign, why.text, config->path);
    return -ENOTEMPTY;
}

/* The sender of a stream that is not encrypted has consented to plaintext in a
 * cluster without a key, but not in one whose key only awaits confirmation. */
static int check_encryption(struct receiver *receiver)
{
    const struct stream_plan *plan = receiver->feed.plan;
    bool is_wanted = plan->has_encrypted_files;
    struct errmsg why = { "" };
    int rc;

    for (size_t i = 0; !is_wanted && i < plan->n_nodes; i++) {
        is_wanted = plan->nodes[i].is_encrypted;
    }
    if (!is_wanted) {
        return 0;
    }
    rc = fs_whole_admit_encryption(receiver->config->client, &why);
    receiver->can_encrypt = rc == 0;
    if (rc != -ENOKEY && rc != -EKEYREJECTED) {
        return rc;
    }
    if (plan->has_encrypted_files &&
        (receiver->feed.is_encrypted || rc == -EKEYREJECTED) &&
        !receiver->config->allows_plaintext) {
        errmsg_set(receiver->msg,
                   "the stream has encrypted files, which this cluster can "
                   "store only with --plaintext: %s",
                   why.text);
        return rc;
    }
    receiver->totals->has_decrypted = plan->has_encrypted_files;
    return 0;
}

/* ------------------------------------------------------------------- names */

/* Store a token from which on the writes of other clients count. */
static int store_with_tally(struct receiver *receiver,
                            struct stream_token token)
{
    int rc = receive_tally_begin(receiver);

    return rc != 0 ? rc : receive_store_token(receiver, token);
}

static bool is_after(struct stream_position a, struct stream_position b)
{
    return a.node != b.node ? a.node > b.node : a.offset > b.offset;
}

/* Continue the unfinished transfer. Errors: also -EUCLEAN it is another one, or
 * another client has interfered */
static int resume(struct receiver *receiver, const struct stream_header *header)
{
    struct stream_token token = receiver->totals->token;
    int rc;

    if (token.origin != header->origin ||
        token.base_origin != header->base_origin || token.numbering == 0 ||
        token.numbering != receiver->feed.plan->numbering ||
        is_after(header->start, token.next)) {
        return -EUCLEAN;
    }
    rc = receiver->foreign == nullptr ? receive_find(receiver, STREAM_GOAL)
                                      : -EUCLEAN;
    if (rc != -EUCLEAN) {
        return rc != 0 ? rc : store_with_tally(receiver, token);
    }
    receiver->msg->text[0] = '\0';
    token.numbering = 0;
    token.next = (struct stream_position){ 0 };
    rc = receive_store_token(receiver, token);
    return rc != 0 ? rc : -EUCLEAN;
}

static int begin(struct receiver *receiver, const struct stream_header *header)
{
    struct stream_token token = { .origin = header->origin,
                                  .base_origin = header->base_origin };
    bool differs = receiver->foreign != nullptr;
    bool must_roll_back = differs || receiver->totals->token.origin != 0;
    int rc;

    if (is_after(header->start, token.next)) {
        errmsg_set(receiver->msg,
                   "the stream resumes a transfer at a point that %s has not "
                   "reached: send it again without --resume",
                   receiver->config->path);
        return -ESTALE;
    }
    rc = differs ? receive_keep_state(receiver) : 0;
    if (rc == 0) {
        rc = store_with_tally(receiver, token);
    }
    if (rc == 0 && receiver->yields_locks) {
        rc = receive_yield_locks(receiver);
    }
    if (rc == 0 && must_roll_back) {
        rc = receive_roll_back(receiver);
    }
    if (rc == 0) {
        rc = receive_find(receiver, STREAM_BASE);
    }
    if (rc == 0) {
        rc = receive_names(receiver);
    }
    token.numbering = receiver->feed.plan->numbering;
    return rc != 0 ? rc : store_with_tally(receiver, token);
}

/* --------------------------------------------------------------- transfers */

/* The records of a stream, of which the first may have been read ahead. */
struct records {
    struct stream_reader *reader; /* borrowed */
    struct stream_record first;
    bool has_first;
};

static int next_record(void *context, struct stream_record *ret_record)
{
    struct records *records = context;

    if (records->has_first) {
        records->has_first = false;
        *ret_record = records->first;
        return 0;
    }
    return stream_reader_next(records->reader, ret_record);
}

/* In a failback, the root's record decides which locks stay in the plan's way.
 */
static int read_plan(struct receiver *receiver, struct records *records)
{
    const Gabion__Snapshot *base = receiver->base;
    int rc = stream_reader_plan(records->reader, &receiver->feed.plan);

    if (rc == 0 && base != nullptr && base->origin == 0 && base->has_locks) {
        rc = stream_reader_next(records->reader, &records->first);
        records->has_first = rc == 0;
        receiver->yields_locks =
            rc == 0 && receive_sender_has_locks(&records->first);
    }
    return rc;
}

int receive_stream(const struct receive_config *config,
                   struct stream_reader *reader,
                   struct receive_totals *ret_totals,
                   struct errmsg *msg)
{
    struct stream_header named = *stream_reader_header(reader);
    const struct stream_header *header = &named;
    struct receiver receiver = new_receiver(config, ret_totals, msg);
    struct records records = { .reader = reader };
    int rc = take_over(&receiver);

    if (config->name != nullptr) {
        (void)snprintf(named.name, sizeof named.name, "%s", config->name);
    }
    receiver.name = header->name;
    receiver.first = header->start;
    receiver.feed =
        (struct receive_feed){ .next = next_record,
                               .context = &records,
                               .is_encrypted = header->is_encrypted };
    if (rc == 0) {
        rc = check_snapshots(&receiver, header);
    }
    /* The plan may take long to arrive, so the directory is checked after it.
     */
    if (rc == 0) {
        rc = read_plan(&receiver, &records);
    }
    if (rc == 0) {
        receive_stamp(&receiver, header->base_origin, RECEIVE_TRANSFER);
        rc = check_unchanged(&receiver, header->base_origin);
    }
    if (rc == 0) {
        rc = check_encryption(&receiver);
    }
    if (rc == 0 && (rc = resume(&receiver, header)) == -EUCLEAN) {
        rc = begin(&receiver, header);
        if (rc == 0 && header->base_origin == 0) {
            rc = receive_mark_attributes(&receiver, nullptr);
        }
    }
    if (rc == 0) {
        rc = receive_contents(&receiver);
    }
    if (rc == 0) {
        rc = receive_review_lost(&receiver);
    }
    if (rc == 0) {
        rc = receive_take_snapshot(&receiver, header);
    }
    return close_receiver(&receiver, rc);
}

int receive_records(const struct receive_config *config,
                    const struct receive_feed *feed,
                    struct receive_totals *ret_totals,
                    struct errmsg *msg)
{
    struct receiver receiver = new_receiver(config, ret_totals, msg);
    int rc;

    bulk_ignore_flags(config->client);
    receiver.feed = *feed;
    rc = check_encryption(&receiver);
    if (rc == 0) {
        rc = receive_find(&receiver, STREAM_BASE);
    }
    if (rc == 0) {
        rc = receive_names(&receiver);
    }
    if (rc == 0) {
        rc = receive_contents(&receiver);
    }
    return close_receiver(&receiver, rc);
}

int receive_get_token(const struct receive_config *config,
                      struct stream_token *ret_token)
{
    struct receive_totals totals;
    struct errmsg msg;
    struct receiver receiver = new_receiver(config, &totals, &msg);
    int rc = receive_load(&receiver);

    *ret_token = totals.token;
    return close_receiver(&receiver, rc);
}

static int discard(struct receiver *receiver)
{
    const struct receive_config *config = receiver->config;
    const Gabion__Snapshot *fallback =
        config->find_fallback != nullptr
            ? config->find_fallback(receiver->list, config->root)
            : nullptr;
    const struct stream_token token = {
        .origin = receiver->totals->token.origin,
        .base_origin = fallback != nullptr
                           ? send_origin(fallback, config->root)
                           : receiver->totals->token.base_origin,
    };
    int rc;

    receiver->base = receive_find_origin(receiver, token.base_origin);
    if (token.base_origin != 0 && receiver->base == nullptr) {
        errmsg_set(receiver->msg,
                   "the base of the unfinished transfer has been deleted: use "
                   "gabion snapshot rollback with another snapshot of %s",
                   receiver->config->path);
        return -ENOENT;
    }
    rc = receive_compare(receiver, receiver->totals->token.base_origin);
    if (rc == 0 && receiver->foreign != nullptr) {
        rc = receive_keep_state(receiver);
    }
    if (rc == 0) {
        receive_stamp(receiver, token.base_origin, RECEIVE_ABORT);
        rc = store_with_tally(receiver, token);
    }
    if (rc == 0) {
        rc = receive_roll_back(receiver);
    }
    return rc != 0 ? rc
                   : receive_store_token(receiver, (struct stream_token){ 0 });
}

int receive_abort(const struct receive_config *config,
                  struct receive_totals *ret_totals,
                  struct errmsg *msg)
{
    struct receiver receiver = new_receiver(config, ret_totals, msg);
    int rc;

    bulk_set_undo(config->client, true);
    rc = take_over(&receiver);
    if (rc == 0 && ret_totals->token.origin != 0) {
        rc = discard(&receiver);
    }
    return close_receiver(&receiver, rc);
}
