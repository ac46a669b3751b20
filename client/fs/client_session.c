/* Opens the client's session, and passes its events to the other components. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/meta/feed_record.h"
#include "cluster/meta/ino.h"
#include "cluster/time/agreed_time.h"
#include "common/clock.h"
#include "common/container.h"
#include "proto/wire.h"

#include "client/api/fs_known.h"
#include "client/fs/client.h"
#include "client/meta/session_journal.h"
#include "client/meta/session_promise.h"
#include "client/meta/session_replay.h"
#include "client/name/inspect_cache.h"
#include "client/quota/quota_inherited.h"
#include "client/quota/quotas.h"

/* How long to try each replica, to find out why a session cannot be opened. */
constexpr int EXPLAIN_MS = 1000;

/* session_config.is_open. A command writes files without handles. */
static bool is_open(void *context, uint64_t ino)
{
    struct client *client = context;
    bool is_held = (!inode_info_of(client->inodes, ino).is_referenced &&
                    fs_known_is_written(client, ino)) ||
                   inode_orphaned(client->inodes, ino);

    if (is_held && client->quotas != nullptr) {
        quotas_note_nameless(client->quotas, ino);
    }
    return is_held;
}

/* session_config.is_referenced */
static bool is_referenced(void *context, uint64_t ino)
{
    struct client *client = context;

    return inode_info_of(client->inodes, ino).is_referenced;
}

/* session_config.alive */
static void alive(void *context, int64_t until_ms)
{
    struct client *client = context;

    inode_table_extend_ownership(client->inodes, until_ms);
}

/* session_config.lost */
static void lost(void *context, uint64_t number)
{
    struct client *client = context;

    (void)__atomic_add_fetch(&client->n_lost, 1, __ATOMIC_RELAXED);
    (void)__atomic_add_fetch(&client->n_expired, 1, __ATOMIC_RELAXED);
    session_marker_set(client->mark, number);
    lease_renewer_session_lost(client->renewer);
    leases_session_lost(client->leases);
    if (client->locks != nullptr) {
        file_store_session_lost(client->files);
        file_locks_session_lost(client->locks);
    }
}

/* session_config.woken */
static void woken(void *context)
{
    struct client *client = context;

    (void)__atomic_add_fetch(&client->n_lost, 1, __ATOMIC_RELAXED);
    if (client->locks != nullptr) {
        file_locks_requeue(client->locks);
    }
}

/* session_config.attached */
static void attached(void *context,
                     uint32_t shard,
                     uint64_t number,
                     int64_t since_ms)
{
    struct client *client = context;

    lease_renewer_attach(client->renewer, shard, number, since_ms);
}

/* session_config.reading */
static void reading(void *context, uint32_t shard)
{
    struct client *client = context;

    inode_table_use_term(client->inodes, shard);
}

/* session_config.list_known */
static void list_known(void *context, struct coarse_set *set)
{
    struct client *client = context;

    inode_table_list(client->inodes, set);
}

/* session_config.map_seen */
static void map_seen(void *context, uint64_t version)
{
    struct client *client = context;

    map_watch_announce(client->watch, version);
}

/* session_config.abandoned */
static void abandoned(void *context, uint32_t shard)
{
    struct client *client = context;

    lease_renewer_op_abandoned(client->renewer, shard);
    inspect_cache_op_abandoned(client->inspected);
}

/* session_config.is_fenced */
static bool is_fenced(void *context, const Gabion__Op *op)
{
    struct client *client = context;

    return client->locks != nullptr && file_locks_is_fenced(client->locks, op);
}

/* session_config.report */
static Gabion__MountReport *report(void *context, uint64_t number)
{
    struct client *client = context;
    struct mount_report *own = &client->report;

    own->message.clock_offset_ms =
        agreed_time_offset_ms(map_watch_time(client->watch));
    link_faults_get(client->rpc, LINK_FAULTS_MOUNT_MAX, &own->faults);
    own->message.drained_version = client->drained_version;
    own->message.link_fault = own->faults.list;
    own->message.n_link_fault = own->faults.n;
    mapped_files_report(&client->mapped, client->inodes, &own->message);
    return mount_report_update(own, number, map_watch_expiry(client->watch),
                               clock_mono_ms());
}

/* session_config.reported */
static void reported(void *context, const Gabion__HeartbeatReply *reply)
{
    struct client *client = context;

    for (size_t i = 0; i < reply->n_shared_mapping; i++) {
        mapped_files_note_shared(&client->mapped, reply->shared_mapping[i]);
    }
    quotas_check_inherited(__atomic_load_n(&client->quotas, __ATOMIC_ACQUIRE));
}

/* session_config.is_evicted */
static bool is_evicted(void *context, uint64_t number)
{
    struct client *client = context;
    struct cluster_map *map = map_watch_newest(client->watch);
    bool is_listed = cluster_map_is_evicted(map, number);

    cluster_map_unref(map);
    return is_listed ||
           __atomic_load_n(&client->has_lost_slots, __ATOMIC_RELAXED);
}

/* session_config.is_at_rest */
static bool is_at_rest(void *context)
{
    struct client *client = context;

    return lease_renewer_is_idle(client->renewer) && client->locks != nullptr &&
           !file_locks_any_held(client->locks) &&
           !file_store_has_unsaved(client->files) &&
           session_n_deferred(client->session) == 0;
}

int client_flush_deferred(void *context, uint64_t ino)
{
    struct client *client = context;

    return ino != 0 ? leases_flush_inode(client->leases, ino)
                    : leases_flush(client->leases);
}

/* session_config.keep_promises */
static int keep_promises(void *context)
{
    struct client *client = context;

    return leases_keep_promises(client->leases);
}

/* session_config.deferred */
static void deferred(void *context, size_t n_queued)
{
    struct client *client = context;

    leases_op_deferred(client->leases, n_queued);
    announcer_note_change(&client->announcer);
}

/* Whether another client has taken away a file that this mount had written
 * under a temporary name. It may be the copy of one that is to be removed. A
 * replay does not know which files the mount has written. */
static bool has_lost_copy(const struct client *client,
                          const Gabion__Op *op,
                          int rc)
{
    return op->body_case == GABION__OP__BODY_RENAME && rc == -ENOENT &&
           (inode_info_of(client->inodes, op->rename->ino).was_written ||
            session_is_replay(client->session));
}

/* session_config.refused */
static void refused(void *context, const Gabion__Op *op, int rc)
{
    struct client *client = context;

    leases_op_rejected(client->leases, op, rc);
    if (op->body_case == GABION__OP__BODY_COMMIT_WRITES) {
        file_store_commit_rejected(client->files,
                                   op->commit_writes->file[0]->ino);
    } else if (op->body_case == GABION__OP__BODY_CREATE) {
        file_store_creation_rejected(client->files, op->create->ino);
    } else if (has_lost_copy(client, op, rc)) {
        session_promise_broken(client->session, 0, rc, true); /* W2 */
    }
}

/* session_config.name_taken. The program of an open file gets errors instead.
 */
static bool name_taken(void *context, uint64_t parent, uint64_t ino)
{
    struct client *client = context;
    bool is_used = inode_info_of(client->inodes, ino).n_open > 0;

    leases_invalidate(client->leases, parent, ino);
    return !is_used && file_store_has_promise(client->files, ino);
}

/* session_config.is_behind */
static bool is_behind(void *context, uint64_t ino, uint64_t version)
{
    const struct client *client = context;

    return file_store_is_behind(client->files, ino, version);
}

static void invalidate_entries(struct client *client,
                               uint64_t parent,
                               uint64_t ino)
{
    leases_invalidate(client->leases, parent, ino);
    name_cache_discard(client->names, parent);
    inode_recall(client->inodes, parent);
}

/* Submit the op that names `ino` to the nearest directory above `*parent` that
 * accepts it. `parent` points into `body`. The recorded parents can be unknown,
 * or form a cycle. */
static int submit_above(struct client *client,
                        ProtobufCMessage *body,
                        uint64_t *parent,
                        uint64_t ino)
{
    int rc = -EPERM;

    for (unsigned depth = 0; (rc == -EPERM || rc == -ENOENT) &&
                             *parent != client->root && depth < PATH_MAX;
         depth++) {
        uint64_t above = inode_info_of(client->inodes, *parent).found_in;

        *parent = above != 0 ? above : client->root;
        if (ino_realm(*parent) != ino_realm(ino)) {
            break;
        }
        rc = session_submit_for_conflict(client->session, *parent,
                                         session_op(body));
        invalidate_entries(client, *parent, ino);
    }
    if (rc == 0) {
        log_warn("a conflict file is created above its immutable directory "
                 "ino=%#llx directory=%#llx",
                 (unsigned long long)ino, (unsigned long long)*parent);
    }
    return rc;
}

/* A squashed client cannot add to an immutable directory. The file begins as a
 * draft, because it must stay in the shard of the objects that it will take. */
static int create_above(struct client *client,
                        const Gabion__Create *create,
                        uint32_t policy)
{
    const uint64_t ino = create->ino;
    Gabion__CreateDraft draft = GABION__CREATE_DRAFT__INIT;
    Gabion__SetAttr owner = GABION__SET_ATTR__INIT;
    Gabion__Link link = GABION__LINK__INIT;
    struct inode *inode; /* held, so that no heartbeat releases the draft */
    int rc = inode_hold(client->inodes, ino, nullptr, &inode);

    if (rc != 0) {
        return rc;
    }
    draft.ino = owner.ino = link.ino = ino;
    draft.policy = policy;
    owner.valid = SET_ATTR_UID | SET_ATTR_GID;
    owner.uid = create->uid;
    owner.gid = create->gid;
    link.parent = create->parent;
    link.name = create->name;
    link.draft_version = 1;
    rc = session_submit_for_conflict(client->session, ino,
                                     session_op(&draft.base));
    if (rc == 0 ||
        rc == -EEXIST) { /* a process that has crashed got this far */
        rc = session_submit_for_conflict(client->session, ino,
                                         session_op(&owner.base));
    }
    if (rc == 0 && !create->is_draft) {
        rc = submit_above(client, &link.base, &link.parent, ino);
    }
    inode_close(inode);
    return rc;
}

/* Only the owner gets access, because the original may have had an ACL. */
static int create_beside(struct client *client,
                         const struct file_origin *origin,
                         uint64_t ino)
{
    Gabion__Create body = GABION__CREATE__INIT;
    Gabion__Op op = session_op(&body.base);
    int rc = session_conflict_name(wire_text(origin->name), ino, &body.name);

    if (rc != 0) {
        return rc;
    }
    body.parent = origin->parent;
    body.ino = ino;
    body.mode = S_IFREG | 0600;
    body.uid = origin->uid;
    body.gid = origin->gid;
    body.exclusive = true;
    rc = session_submit_for_conflict(client->session, body.parent, op);
    if (rc == -EPERM) { /* the directory is immutable */
        op.ignores_flags = true;
        rc = session_submit_for_conflict(client->session, body.parent, op);
    }
    if (rc == -EPERM) {
        rc = create_above(client, &body, 0);
    }
    free(body.name.data);
    invalidate_entries(client, body.parent, ino);
    return rc;
}

static int set_policy(struct client *client, uint64_t ino, uint32_t policy)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;

    body.ino = ino;
    body.valid = SET_ATTR_POLICY;
    body.policy = policy;
    return session_submit_for_conflict(client->session, ino,
                                       session_op(&body.base));
}

int client_create_conflict(struct file_meta *meta,
                           const struct file_origin *origin,
                           uint64_t *ret_ino)
{
    struct client *client = CONTAINER_OF(meta, struct client, file_meta.base);
    int rc =
        session_new_ino(client->session, ino_slot(origin->parent), ret_ino);

    if (rc != 0) {
        return rc;
    }
    *ret_ino = ino_in_realm(*ret_ino, ino_realm(origin->parent));
    rc = create_beside(client, origin, *ret_ino);
    return rc == 0 && origin->policy != 0
               ? set_policy(client, *ret_ino, origin->policy)
               : rc;
}

/* Zeros if the inode is not cached. */
static Gabion__Attr last_attr(struct client *client, uint64_t ino)
{
    Gabion__Attr attr = GABION__ATTR__INIT;
    struct inode *inode;

    if (inode_get(client->inodes, ino, &inode) == 0) {
        attr = inode_last_attr(inode);
        inode_put(inode);
    }
    return attr;
}

/* The inode keeps its number and its policy, on which later ops rely. */
static int relocate_create(struct client *client, Gabion__Create body)
{
    Gabion__DirectoryPresets presets = GABION__DIRECTORY_PRESETS__INIT;
    Gabion__Attr attr = last_attr(client, body.ino);

    if (attr.mode == 0) {
        attr = last_attr(client, body.parent);
    }
    if (!S_ISDIR(body.mode)) {
        return S_ISREG(body.mode) ? create_above(client, &body, attr.policy)
                                  : -EPERM;
    }
    presets.sets_policy = true;
    presets.policy = attr.policy;
    body.presets = &presets;
    body.mode = S_IFDIR | 0700;
    return submit_above(client, &body.base, &body.parent, body.ino);
}

/* session_relocate_fn. The name contains the inode's number, so it exists only
 * if a process of this mount has crashed after creating it. */
static int relocate(void *context, const Gabion__Op *op)
{
    struct client *client = context;
    int rc;

    if (op->body_case == GABION__OP__BODY_CREATE) {
        rc = relocate_create(client, *op->create);
    } else {
        Gabion__Link link = *op->link;

        rc = submit_above(client, &link.base, &link.parent, link.ino);
    }
    if (rc == 0 || rc == -EEXIST) {
        return 0;
    }
    return file_error_is_transient(rc) ? rc : -EPERM;
}

/* session_config.qualify */
static void qualify(void *context, Gabion__Op *op)
{
    const struct client *client = context;

    op->feed_flags |= client->config.is_command ? FEED_OP_OF_COMMAND : 0;
}

/* session_config.arrived */
static void arrived(void *context, const uint64_t *inos, size_t n)
{
    struct client *client = context;

    inode_deferred_done(client->inodes, inos, n);
}

/* The seed has replied, but the map may give the nodes other addresses, such as
 * names that this machine cannot resolve. */
static void explain_no_quorum(struct client *client, struct errmsg *msg)
{
    const struct cluster_shard *shard = &client->map->shards[0];
    struct errmsg why = { "" };
    int rc = 0;

    for (size_t i = 0; i < shard->n_replicas && rc == 0; i++) {
        const struct cluster_query query = {
            .nodes = cluster_map_node(client->map, shard->replicas[i]),
            .n_seeds = 1,
            .cluster = client->map->id,
            .deadline_ms = clock_mono_ms() + EXPLAIN_MS,
        };
        struct cluster_map *map = nullptr;

        assert(query.nodes != nullptr);
        rc = cluster_client_get_map(client->rpc, &query, &map, &why);
        cluster_map_unref(map);
    }
    if (rc != 0) {
        errmsg_set(msg,
                   "%s; the metadata needs a quorum of the nodes, at the "
                   "addresses in the cluster map",
                   why.text);
    }
}

int client_open_session(struct client *client, struct errmsg *msg)
{
    char host[256] = "";
    struct session_config session = {
        .meta = client->meta,
        .host = host,
        .open_deadline_ms = client->config.repeats_connect
                                ? clock_mono_ms() + client->config.timeout_ms
                                : 0,
        .inherited_number =
            client_inheritance(client) != nullptr ? client->config.session : 0,
        .wants_grants = client_has_leases(client),
        .may_be_dormant = client->config.description.load != nullptr &&
                          !client->config.description.is_gateway,
        .qualify = qualify,
        .is_open = is_open,
        .is_referenced = is_referenced,
        .deferred = deferred,
        .refused = refused,
        .name_taken = name_taken,
        .arrived = arrived,
        .flush_deferred = client_flush_deferred,
        .is_behind = is_behind,
        .keep_promises = keep_promises,
        .alive = alive,
        .lost = lost,
        .woken = woken,
        .attached = attached,
        .reading = reading,
        .list_known = list_known,
        .map_seen = map_seen,
        .abandoned = abandoned,
        .is_fenced = is_fenced,
        .report = report,
        .reported = reported,
        .is_evicted = is_evicted,
        .is_at_rest = is_at_rest,
        .context = client,
        .ops_max = &client->ops_max,
        .unsaved = &client->unsaved,
    };
    int rc;

    mapped_files_init(&client->mapped);
    mount_report_init(&client->report, &client->config.description,
                      clock_mono_ms());
    (void)gethostname(host, sizeof host - 1);
    rc = session_open(&session, &client->session, msg);
    if (rc == 0) {
        session_set_relocate(client->session, relocate);
    } else if (rc == -EHOSTUNREACH || rc == -ETIMEDOUT) {
        explain_no_quorum(client, msg);
    }
    return rc;
}
