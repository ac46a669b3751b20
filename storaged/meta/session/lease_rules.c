/* A transaction recalls shared leases when it takes its locks, and the reply
 * for each prepared part waits for those recalls. Locked items cannot be read,
 * so nothing is left to recall when the part is executed, which may be after
 * the reply to the client. */
#include "storaged/meta/session/lease_rules.h"

/* Of an inode that its shard does not tell about there are only number and
 * type. `attr` may be NULL. */
static void grant_attr(struct shared_leases *shared_leases,
                       uint64_t session,
                       uint64_t commit_seq,
                       Gabion__Attr *attr)
{
    if (attr != NULL && attr->data_version != 0 && attr->nlink > 0) {
        attr->is_shared =
            shared_leases_grant(shared_leases, session, attr->ino, commit_seq);
    }
}

/* --------------------------------------------------------------------- ops */

uint64_t lease_rules_session(const Gabion__Op *op)
{
    return op->body_case == GABION__OP__BODY_TXN_PREPARE
               ? op->txn_prepare->session
               : op->session;
}

static void op_reads(void *context, const Gabion__Op *op, uint64_t ino)
{
    shared_leases_observe(context, lease_rules_session(op), ino);
}

static void op_changes(void *context, const Gabion__Op *op, uint64_t ino)
{
    if (op->body_case != GABION__OP__BODY_TXN_COMMIT &&
        op->body_case != GABION__OP__BODY_TXN_FINISH) {
        shared_leases_change(context, lease_rules_session(op), ino,
                             op->body_case != GABION__OP__BODY_NOTE_READS);
    }
}

static void op_is_done(void *context,
                       const Gabion__Op *op,
                       Gabion__OpResult *result)
{
    if (op->body_case == GABION__OP__BODY_OPEN_SESSION &&
        op->open_session->takes_shares) {
        shared_leases_open(context, result->ino);
    } else if (op->body_case == GABION__OP__BODY_CLOSE_SESSION) {
        shared_leases_close(context, op->session);
    } else if (op->body_case != GABION__OP__BODY_TXN_BEGIN) {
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

static uint64_t after_read_dir(struct shared_leases *shared_leases,
                               uint64_t commit_seq,
                               const Gabion__ReadDirRequest *request,
                               Gabion__ReadDirReply *reply)
{
    if (reply->error == 0) {
        reply->is_shared = shared_leases_grant(shared_leases, request->session,
                                               request->ino, commit_seq);
    } else {
        shared_leases_observe(shared_leases, request->session, request->ino);
    }
    grant_attr(shared_leases, request->session, commit_seq, reply->attr);
    for (size_t i = 0; i < reply->n_entry; i++) {
        grant_attr(shared_leases, request->session, commit_seq,
                   reply->entry[i]->attr);
    }
    return request->session;
}

/* A read of one inode; `attr` is what it tells, or NULL. */
static uint64_t after_inode(struct shared_leases *shared_leases,
                            uint64_t commit_seq,
                            uint64_t session,
                            uint64_t ino,
                            Gabion__Attr *attr)
{
    if (attr != NULL) {
        attr->is_shared =
            shared_leases_grant(shared_leases, session, ino, commit_seq);
    } else {
        shared_leases_observe(shared_leases, session, ino);
    }
    return session;
}

uint64_t lease_rules_read(struct shared_leases *shared_leases,
                          uint64_t commit_seq,
                          const ProtobufCMessage *request,
                          ProtobufCMessage *reply)
{
    const ProtobufCMessageDescriptor *type = request->descriptor;
    const Gabion__GetAttrRequest *attr = (const void *)request;
    const Gabion__GetLayoutRequest *layout = (const void *)request;
    const Gabion__GetXattrRequest *xattr = (const void *)request;

    if (type == &gabion__lookup_request__descriptor) {
        return after_lookup(shared_leases, commit_seq, (const void *)request,
                            (void *)reply);
    }
    if (type == &gabion__read_dir_request__descriptor) {
        return after_read_dir(shared_leases, commit_seq, (const void *)request,
                              (void *)reply);
    }
    if (type == &gabion__get_attr_request__descriptor) {
        return after_inode(shared_leases, commit_seq, attr->session, attr->ino,
                           ((Gabion__AttrReply *)reply)->attr);
    }
    if (type == &gabion__get_layout_request__descriptor) {
        return after_inode(shared_leases, commit_seq, layout->session,
                           layout->ino,
                           ((Gabion__GetLayoutReply *)reply)->attr);
    }
    if (type == &gabion__get_xattr_request__descriptor) {
        return after_inode(shared_leases, commit_seq, xattr->session,
                           xattr->ino, NULL);
    }
    return 0;
}
