/* A transaction recalls shared leases when it takes its locks, and the reply
 * for each prepared part waits for those recalls. Locked items cannot be read,
 * so nothing is left to recall when the part is executed, which may be after
 * the reply to the client. */
#include "storaged/meta/session/lease_rules.h"

#include <string.h>
#include <sys/stat.h>

#include "cluster/meta/op.h"
#include "common/object_id.h"

/* Partial attributes, which have only the inode's number and type, get no
 * lease. Nor do those of a file that others may be writing. `attr` may be NULL.
 */
static void grant_attr(struct shared_leases *shared_leases,
                       uint64_t session,
                       uint64_t commit_seq,
                       Gabion__Attr *attr)
{
    if (attr != nullptr && attr->has_other_writers) {
        shared_leases_observe(shared_leases, session, attr->ino);
    } else if (attr != nullptr && attr->data_version != 0 && attr->nlink > 0) {
        attr->is_shared =
            shared_leases_grant(shared_leases, session, attr->ino, commit_seq);
    } else if (attr != nullptr) {
        shared_leases_disclose(shared_leases, session, attr->ino);
    }
}

/* --------------------------------------------------------------------- ops */

/* Frozen slots are about to change in another shard. */
static bool is_freeze(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_MOVE_SLOTS &&
           op->move_slots->action == GABION__SLOT_ACTION__SLOTS_FREEZE;
}

uint64_t lease_rules_session(const Gabion__Op *op)
{
    if (is_freeze(op)) {
        return OBJECT_SESSION_SHARD; /* which no mount has */
    }
    return op->body_case == GABION__OP__BODY_TXN_PREPARE
               ? op->txn_prepare->session
               : op->session;
}

static void op_reads(void *context, const Gabion__Op *op, uint64_t ino)
{
    shared_leases_observe(context, lease_rules_session(op), ino);
}

/* Such an op recalls leases only to wake the requests that wait for locks. */
static bool only_wakes_waiters(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_LOCK_FILE ||
           op->body_case == GABION__OP__BODY_CLOSE_SESSION;
}

static void op_changes(void *context, const Gabion__Op *op, uint64_t ino)
{
    if (op->body_case != GABION__OP__BODY_TXN_COMMIT &&
        op->body_case != GABION__OP__BODY_TXN_FINISH) {
        shared_leases_change(context, lease_rules_session(op), ino,
                             op->body_case != GABION__OP__BODY_NOTE_READS &&
                                 !only_wakes_waiters(op));
    }
}

static void op_is_done(void *context,
                       const Gabion__Op *op,
                       Gabion__OpResult *result)
{
    if (op->body_case == GABION__OP__BODY_OPEN_SESSION &&
        op->open_session->takes_shares) {
        shared_leases_open(context, result->ino);
    } else if (op->body_case == GABION__OP__BODY_CLOSE_SESSION &&
               op->close_session->dormancy !=
                   GABION__DORMANCY__DORMANCY_UNCHANGED) {
        shared_leases_set_dormant(context, op->session,
                                  op->close_session->dormancy ==
                                      GABION__DORMANCY__DORMANCY_BEGINS);
    } else if (op->body_case == GABION__OP__BODY_CLOSE_SESSION) {
        shared_leases_close(context, op->session);
    } else if (is_freeze(op)) {
        shared_leases_change_all(context, lease_rules_session(op));
    } else if (op->body_case == GABION__OP__BODY_GIVE_LEASES &&
               op->give_leases->idleness !=
                   GABION__IDLENESS__IDLENESS_UNCHANGED) {
        shared_leases_set_idle(context, op->session,
                               op->give_leases->idleness ==
                                   GABION__IDLENESS__IDLENESS_BEGINS);
    } else if (!op_has(op, OP_UNCACHED)) {
        for (size_t i = 0; i < result->n_attr; i++) {
            grant_attr(context, op->session, SHARED_LEASES_NOW,
                       result->attr[i]);
        }
    }
}

struct meta_observer lease_rules_observer(struct shared_leases *shared_leases)
{
    return (struct meta_observer){ .reads = op_reads,
                                   .changes = op_changes,
                                   .is_done = op_is_done,
                                   .context = shared_leases };
}

/* ------------------------------------------------------------------- reads */

static uint64_t after_lookup(struct shared_leases *shared_leases,
                             uint64_t commit_seq,
                             const Gabion__LookupRequest *request,
                             Gabion__AttrReply *reply)
{
    if (reply->error == 0) {
        reply->is_shared = shared_leases_grant(shared_leases, request->session,
                                               request->parent, commit_seq);
        grant_attr(shared_leases, request->session, commit_seq, reply->attr);
    } else {
        shared_leases_observe(shared_leases, request->session, request->parent);
    }
    return request->session;
}

static void grant_page(struct shared_leases *shared_leases,
                       uint64_t commit_seq,
                       uint64_t session,
                       uint64_t ino,
                       Gabion__ReadDirReply *page)
{
    page->is_shared =
        shared_leases_grant(shared_leases, session, ino, commit_seq);
    grant_attr(shared_leases, session, commit_seq, page->attr);
    for (size_t i = 0; i < page->n_entry; i++) {
        grant_attr(shared_leases, session, commit_seq, page->entry[i]->attr);
    }
    for (size_t i = 0; i < page->n_changed; i++) {
        grant_attr(shared_leases, session, commit_seq, page->changed[i]->attr);
    }
}

static uint64_t after_read_dir(struct shared_leases *shared_leases,
                               uint64_t commit_seq,
                               const Gabion__ReadDirRequest *request,
                               Gabion__ReadDirReply *reply)
{
    if (reply->error != 0) {
        shared_leases_observe(shared_leases, request->session, request->ino);
        return request->session;
    }
    grant_page(shared_leases, commit_seq, request->session, request->ino,
               reply);
    for (size_t i = 0; i < reply->n_subtree; i++) {
        grant_page(shared_leases, commit_seq, request->session,
                   reply->subtree[i]->attr->ino, reply->subtree[i]);
    }
    return request->session;
}

/* A read of one inode; `attr` is what it returns, or NULL. */
static uint64_t after_inode(struct shared_leases *shared_leases,
                            uint64_t commit_seq,
                            uint64_t session,
                            uint64_t ino,
                            Gabion__Attr *attr)
{
    if (attr != nullptr) {
        attr->is_shared =
            shared_leases_grant(shared_leases, session, ino, commit_seq);
    } else {
        shared_leases_observe(shared_leases, session, ino);
    }
    return session;
}

static uint64_t after_get_attr(struct shared_leases *shared_leases,
                               uint64_t commit_seq,
                               const Gabion__GetAttrRequest *request,
                               Gabion__AttrReply *reply)
{
    bool awaits_range = request->awaits_turn && request->awaited != nullptr;

    for (size_t i = 0; i < reply->n_also; i++) {
        grant_attr(shared_leases, request->session, commit_seq, reply->also[i]);
    }
    return after_inode(shared_leases, commit_seq, request->session,
                       request->ino, awaits_range ? nullptr : reply->attr);
}

static uint64_t after_get_xattr(struct shared_leases *shared_leases,
                                const Gabion__GetXattrRequest *request,
                                const Gabion__GetXattrReply *reply)
{
    for (size_t i = 0; i < reply->n_also; i++) {
        shared_leases_observe(shared_leases, request->session,
                              reply->also[i]->ino);
    }
    shared_leases_observe(shared_leases, request->session, request->ino);
    return request->session;
}

/* The reply shows nothing of the inode, so it waits for no recall. */
static uint64_t after_find_lock(struct shared_leases *shared_leases,
                                uint64_t commit_seq,
                                const Gabion__FindLockRequest *request,
                                Gabion__FindLockReply *reply)
{
    reply->is_watched = request->lock->waits && reply->lock != nullptr &&
                        shared_leases_grant(shared_leases, request->session,
                                            request->lock->ino, commit_seq);
    return 0;
}

static void after_query(struct shared_leases *shared_leases,
                        uint64_t commit_seq,
                        uint64_t session,
                        const Gabion__InodeQuery *query,
                        Gabion__InodeInfo *info)
{
    shared_leases_observe(shared_leases, session, query->ino);
    if (info->attr == nullptr) {
        return;
    }
    shared_leases_observe(shared_leases, session, info->attr->ino);
    if (S_ISDIR(info->attr->mode) ? query->declines_lease
                                  : !query->wants_lease) {
        return;
    }
    grant_attr(shared_leases, session, commit_seq, info->attr);
    info->is_parent_shared =
        query->name.len > 0 &&
        shared_leases_grant(shared_leases, session, query->ino, commit_seq);
}

static uint64_t after_inspect(struct shared_leases *shared_leases,
                              uint64_t commit_seq,
                              const Gabion__InspectRequest *request,
                              Gabion__InspectReply *reply)
{
    for (size_t i = 0; i < reply->n_info; i++) {
        after_query(shared_leases, commit_seq, request->session,
                    request->query[i], reply->info[i]);
    }
    return request->session;
}

static uint64_t after_list(struct shared_leases *shared_leases,
                           const Gabion__ListByNameRequest *request,
                           const Gabion__ListByNameReply *reply)
{
    shared_leases_observe(shared_leases, request->session, request->ino);
    for (size_t i = 0; reply->error == 0 && i < reply->n_entry; i++) {
        shared_leases_observe(shared_leases, request->session,
                              reply->entry[i]->attr->ino);
    }
    return request->session;
}

/* A snapshot never changes, so reading one involves no lease. */
static bool reads_snapshot(const ProtobufCMessage *request)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(request->descriptor,
                                                        "snapshot");
    uint64_t snapshot = 0;

    if (field != nullptr && field->type == PROTOBUF_C_TYPE_UINT64) {
        memcpy(&snapshot, (const char *)request + field->offset,
               sizeof snapshot);
    }
    return snapshot != 0;
}

uint64_t lease_rules_read(struct shared_leases *shared_leases,
                          uint64_t commit_seq,
                          const ProtobufCMessage *request,
                          ProtobufCMessage *reply)
{
    const ProtobufCMessageDescriptor *type = request->descriptor;
    const Gabion__GetLayoutRequest *layout = (const void *)request;

    if (reads_snapshot(request)) {
        return 0;
    }
    if (type == &gabion__lookup_request__descriptor) {
        return after_lookup(shared_leases, commit_seq, (const void *)request,
                            (void *)reply);
    }
    if (type == &gabion__read_dir_request__descriptor) {
        return after_read_dir(shared_leases, commit_seq, (const void *)request,
                              (void *)reply);
    }
    if (type == &gabion__find_lock_request__descriptor) {
        return after_find_lock(shared_leases, commit_seq, (const void *)request,
                               (void *)reply);
    }
    if (type == &gabion__inspect_request__descriptor) {
        return after_inspect(shared_leases, commit_seq, (const void *)request,
                             (void *)reply);
    }
    if (type == &gabion__list_by_name_request__descriptor) {
        return after_list(shared_leases, (const void *)request,
                          (const void *)reply);
    }
    if (type == &gabion__get_attr_request__descriptor) {
        return after_get_attr(shared_leases, commit_seq, (const void *)request,
                              (void *)reply);
    }
    if (type == &gabion__get_layout_request__descriptor) {
        return after_inode(shared_leases, commit_seq, layout->session,
                           layout->ino,
                           ((Gabion__GetLayoutReply *)reply)->attr);
    }
    if (type == &gabion__get_xattr_request__descriptor) {
        return after_get_xattr(shared_leases, (const void *)request,
                               (const void *)reply);
    }
    return 0;
}
