#include "ctl/cluster_policy.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cli/admin/map_change.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/stored_coding.h"
#include "common/array.h"
#include "common/feature.h"
#include "common/op_flags.h"
#include "ctl/tree/trash.h"
#include "ctl/tree/trash/live_tree.h"
#include "ctl/util/shard_call.h"
#include "ctl/util/shard_session.h"
#include "proto/services.pb-c.h"
#include "proto/wire.h"

#define BATCH_OPS 64u

/* Inodes of one shard that are yet to be changed. */
struct batch {
    uint64_t inos[BATCH_OPS];
    uint32_t policies[BATCH_OPS];
    size_t n;
};

struct level {
    uint64_t *directories; /* owned */
    size_t n;
};

struct walk {
    const struct tree_call *call; /* borrowed */
    struct errmsg *msg;           /* borrowed */
    uint32_t policy;
    struct batch *batches; /* owned: one for each shard */
    struct level next;     /* to be listed */
    uint64_t n_refused;
    uint64_t n_kept_encrypted;
};

static uint32_t get_default(const struct tree_call *call)
{
    return policy_pack(call->map->policy.k, call->map->policy.m);
}

int cluster_policy_get(const struct tree_call *call,
                       const struct tree_path *path,
                       struct policy_texts *ret_texts,
                       struct errmsg *msg)
{
    Gabion__Attr attr;
    int rc = live_tree_look_up(call, path->ino, wire_text(""), &attr, msg);
    struct stored_coding search = stored_coding_begin(&attr, get_default(call));
    const struct inode_spec spec = { path->ino, RPC_CALL(rpc_meta_get_layout,
                                                         &search.request) };

    while (rc == 0 && !search.is_done) {
        ProtobufCMessage *page;

        rc = inode_call(call->rpc, call->map, &spec, &page, msg);
        if (rc == 0) {
            stored_coding_take(&search, (Gabion__GetLayoutReply *)page);
        }
    }
    policy_print_full(attr.policy != 0 ? attr.policy : get_default(call),
                      ret_texts->policy);
    ret_texts->stored[0] = '\0';
    if (search.former != 0) {
        policy_print_full(search.former, ret_texts->stored);
    }
    return rc;
}

/* Have the cluster check its nodes and keys for the policy. */
static int admit(const struct walk *walk)
{
    Gabion__AdmitPolicyRequest request = GABION__ADMIT_POLICY_REQUEST__INIT;
    struct leader_call call = { .rpc = walk->call->rpc,
                                .map = walk->call->map,
                                RPC_CALL(rpc_cluster_admit_policy, &request) };
    ProtobufCMessage *reply = NULL;
    int rc;

    request.cluster = call.map->id;
    request.policy = walk->policy;
    rc = map_change(&call, &reply, walk->msg);
    if (rc == 0) {
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc;
}

static void take_result(struct walk *walk, uint64_t ino, int error)
{
    if (error != 0 && error != ENOENT) { /* removed in the meantime */
        (void)fprintf(
            stderr, "gabion: inode %" PRIu64 ": %s\n", ino_to_st_ino(ino),
            error == EPERM ? "it is under S3 object lock" : err_text(error));
        walk->n_refused++;
    }
}

static int flush(struct walk *walk, uint32_t shard)
{
    const struct shard_session session = { .rpc = walk->call->rpc,
                                           .map = walk->call->map,
                                           .shard = shard,
                                           .purpose = "set the policy" };
    struct batch *batch = &walk->batches[shard];
    Gabion__SetAttr bodies[BATCH_OPS];
    Gabion__Op ops[BATCH_OPS];
    Gabion__Op *list[BATCH_OPS];
    Gabion__SubmitReply *reply;
    int rc;

    if (batch->n == 0) {
        return 0;
    }
    for (size_t i = 0; i < batch->n; i++) {
        gabion__set_attr__init(&bodies[i]);
        bodies[i].ino = batch->inos[i];
        bodies[i].valid = SET_ATTR_POLICY;
        bodies[i].policy = batch->policies[i];
        gabion__op__init(&ops[i]);
        ops[i].body_case = GABION__OP__BODY_SET_ATTR;
        ops[i].set_attr = &bodies[i];
        list[i] = &ops[i];
    }
    rc = shard_session_run(&session, list, batch->n, &reply, walk->msg);
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < batch->n; i++) {
        take_result(walk, batch->inos[i], reply->result[i]->error);
    }
    gabion__submit_reply__free_unpacked(reply, NULL);
    batch->n = 0;
    return 0;
}

static int flush_all(struct walk *walk)
{
    int rc = 0;

    for (uint32_t i = 0; rc == 0 && i < walk->call->map->n_shards; i++) {
        rc = flush(walk, i);
    }
    return rc;
}

/* Converting a tree to another coding must not decrypt parts of it. `attr` is
 * NULL if the inode's attributes are not known yet. */
static int choose_policy(struct walk *walk,
                         uint64_t ino,
                         const Gabion__Attr *attr,
                         uint32_t *ret_policy)
{
    const struct tree_call *call = walk->call;
    Gabion__Attr fetched;
    int rc = 0;

    *ret_policy = walk->policy;
    if ((walk->policy & POLICY_ENCRYPTED) != 0 || !tree_call_has(call, "R") ||
        tree_call_has(call, "decrypt")) {
        return 0;
    }
    if (attr == NULL) {
        rc = live_tree_look_up(call, ino, wire_text(""), &fetched, walk->msg);
        attr = &fetched;
    }
    if (rc == 0 && (attr->policy & POLICY_ENCRYPTED) != 0) {
        *ret_policy = policy_encrypt(walk->policy != 0 ? walk->policy
                                                       : get_default(call));
        walk->n_kept_encrypted++;
    }
    return rc;
}

static int add_inode(struct walk *walk,
                     uint64_t ino,
                     uint32_t mode,
                     const Gabion__Attr *attr)
{
    uint32_t shard = walk->call->map->slot_shard[ino_slot(ino)];
    struct batch *batch = &walk->batches[shard];
    int rc = choose_policy(walk, ino, attr, &batch->policies[batch->n]);

    if (rc != 0) {
        return rc;
    }
    if (S_ISDIR(mode) && tree_call_has(walk->call, "R")) {
        if (ARRAY_GROW(&walk->next.directories, walk->next.n) != 0) {
            return -ENOMEM;
        }
        walk->next.directories[walk->next.n++] = ino;
    }
    batch->inos[batch->n++] = ino;
    return batch->n == BATCH_OPS ? flush(walk, shard) : 0;
}

static int visit(void *walk, uint64_t directory, const Gabion__DirEntry *entry)
{
    (void)directory;
    return S_ISREG(entry->mode) || S_ISDIR(entry->mode)
               ? add_inode(walk, entry->ino, entry->mode, entry->attr)
               : 0;
}

/* A directory changes before it is listed, so a file that the listing misses
 * inherits the new policy. */
static int change_tree(struct walk *walk, const struct tree_path *path)
{
    int rc = add_inode(walk, path->ino, path->type, NULL);

    while (rc == 0 && (rc = flush_all(walk)) == 0 && walk->next.n > 0) {
        struct level level = walk->next;

        walk->next = (struct level){ NULL, 0 };
        for (size_t i = 0; rc == 0 && i < level.n; i++) {
            rc = live_tree_list(walk->call, level.directories[i], visit, walk,
                                walk->msg);
        }
        free(level.directories);
    }
    return rc;
}

int cluster_policy_set(const struct tree_call *call,
                       const struct tree_path *path,
                       struct errmsg *msg)
{
    struct walk walk = { .call = call, .msg = msg };
    uint32_t k, m, suffixes;
    int rc = policy_parse_full(call->operands[1], &k, &m, &suffixes, msg);

    if (rc == 0 && (k != 0 || suffixes != 0)) {
        walk.policy =
            (k != 0 ? policy_pack(k, m) : get_default(call)) | suffixes;
        rc = admit(&walk);
    }
    if (rc == 0) {
        walk.batches = calloc(call->map->n_shards, sizeof *walk.batches);
        rc = walk.batches != NULL ? change_tree(&walk, path) : -ENOMEM;
    }
    if (rc == 0 && tree_call_has(call, "R") &&
        call->map->feature_level >= FEATURE_LEVEL_TRASH) {
        rc = trash_follow_policy_as(call, 0, msg);
    }
    if (rc == 0 && walk.n_kept_encrypted > 0) {
        (void)fprintf(stderr,
                      "gabion: %" PRIu64
                      " files or directories stay encrypted, because --decrypt "
                      "was not given\n",
                      walk.n_kept_encrypted);
    }
    if (rc == 0 && walk.n_refused > 0) {
        errmsg_set(msg, "%" PRIu64 " files or directories could not be changed",
                   walk.n_refused);
        rc = -EPERM;
    }
    free(walk.next.directories);
    free(walk.batches);
    return rc;
}
