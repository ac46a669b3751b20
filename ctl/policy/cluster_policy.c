#include "ctl/policy/cluster_policy.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cli/admin/map_change.h"
#include "cluster/calls/routes.h"
#include "cluster/map/cluster_space.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/stored_coding.h"
#include "common/array.h"
#include "common/feature.h"
#include "ctl/tree/policy_batch.h"
#include "ctl/tree/trash.h"
#include "proto/wire.h"

constexpr int CALL_MS = 3000;

struct level {
    uint64_t *directories; /* owned */
    size_t n;
};

struct walk {
    const struct tree_call *call; /* borrowed */
    uint32_t policy;
    bool is_recursive;
    bool only_protects; /* see cluster_policy_protect() */
    bool spares_own;    /* likewise */
    struct policy_batch batch;
    struct level next; /* to be listed */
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
    struct light_client light = { .rpc = call->rpc,
                                  .map = call->map,
                                  .msg = msg };
    Gabion__Attr attr;
    int rc = light_client_look_up(&light, path->ino, wire_text(""), &attr);
    struct stored_coding search = stored_coding_begin(&attr, get_default(call));

    while (rc == 0 && !search.is_done) {
        Gabion__GetLayoutReply *page;

        rc = call_get_layout(light_to_inode(&light, path->ino), &search.request,
                             &page);
        if (rc == 0) {
            stored_coding_take(&search, page);
        }
    }
    light_client_close(&light);
    policy_print_full(attr.policy != 0 ? attr.policy : get_default(call),
                      ret_texts->policy);
    ret_texts->stored[0] = '\0';
    if (search.former != 0) {
        policy_print_full(search.former, ret_texts->stored);
    }
    return rc;
}

/* policy_batch.refused */
static void report_refusal(void *context, uint64_t ino, int rc)
{
    struct walk *walk = context;

    (void)fprintf(stderr, "gabion: inode %" PRIu64 ": %s\n", ino_to_st_ino(ino),
                  rc == -EPERM    ? "it is under S3 object lock"
                  : rc == -ENOSPC ? "no space for this policy: see gabion df"
                                  : err_text(rc));
    walk->n_refused++;
}

/* Give a policy without redundancy the new `coding`, and keep its suffixes. */
static uint32_t protect(uint32_t policy, uint32_t coding)
{
    return policy != 0 && policy_m(policy) == 0 && !policy_needs_classes(policy)
               ? (policy & ~policy_pack(policy_k(policy), 0)) | coding
               : policy;
}

/* Another coding must not decrypt anything. */
static uint32_t choose_policy(struct walk *walk, const Gabion__Attr *attr)
{
    const struct tree_call *call = walk->call;

    if (walk->only_protects) {
        return walk->spares_own ? attr->policy
                                : protect(attr->policy, get_default(call));
    }
    if ((attr->policy & POLICY_ENCRYPTED) == 0 ||
        (walk->policy & POLICY_ENCRYPTED) != 0 ||
        tree_call_has(call, "decrypt")) {
        return walk->policy;
    }
    walk->n_kept_encrypted++;
    return policy_encrypt(walk->policy != 0 ? walk->policy : get_default(call));
}

/* `attr` is NULL if the inode's attributes are not known yet. */
static int add_inode(struct walk *walk,
                     uint64_t ino,
                     uint32_t mode,
                     const Gabion__Attr *attr)
{
    Gabion__Attr fetched;

    if (attr == nullptr) {
        int rc = light_client_look_up(walk->batch.client, ino, wire_text(""),
                                      &fetched);

        if (rc != 0) {
            return rc;
        }
        attr = &fetched;
    }
    if (S_ISDIR(mode) && walk->is_recursive) {
        if (ARRAY_GROW(&walk->next.directories, walk->next.n) != 0) {
            return -ENOMEM;
        }
        walk->next.directories[walk->next.n++] = ino;
    }
    return policy_batch_add(&walk->batch, ino, attr, choose_policy(walk, attr));
}

static int visit(void *walk, uint64_t, const Gabion__DirEntry *entry)
{
    return S_ISREG(entry->mode) || S_ISDIR(entry->mode)
               ? add_inode(walk, entry->ino, entry->mode, entry->attr)
               : 0;
}

/* A directory changes before it is listed, so a file that the listing misses
 * inherits the new policy. */
static int change_tree(struct walk *walk, const struct tree_path *path)
{
    int rc = add_inode(walk, path->ino, path->type, nullptr);

    while (rc == 0 && (rc = policy_batch_flush(&walk->batch)) == 0 &&
           walk->next.n > 0) {
        struct level level = walk->next;

        walk->next = (struct level){ nullptr, 0 };
        for (size_t i = 0; rc == 0 && i < level.n; i++) {
            rc = light_client_list(walk->batch.client, level.directories[i],
                                   true, visit, walk);
        }
        free(level.directories);
    }
    return rc;
}

void cluster_policy_note_kept(uint64_t n)
{
    if (n > 0) {
        (void)fprintf(stderr,
                      "gabion: %" PRIu64
                      " %s encrypted, because --decrypt was not given\n",
                      n,
                      n == 1 ? "file or directory stays"
                             : "files or directories stay");
    }
}

int cluster_policy_set(const struct tree_call *call,
                       const struct tree_path *path,
                       struct errmsg *msg)
{
    struct light_client light = { .rpc = call->rpc,
                                  .map = call->map,
                                  .msg = msg };
    struct walk walk = { .call = call,
                         .is_recursive = tree_call_has(call, "R"),
                         .batch = { &light, report_refusal,
                                    .context = &walk } };
    uint32_t k, m, suffixes;
    int rc = policy_parse_full(call->operands[1], &k, &m, &suffixes, msg);

    if (rc == 0 && (k != 0 || suffixes != 0)) {
        walk.policy =
            (k != 0 ? policy_pack(k, m) : get_default(call)) | suffixes;
        /* The cluster checks its nodes and keys for the policy. */
        rc = CALL_ADMIT_POLICY(TO_PLANNER(call->rpc, call->map, msg), nullptr,
                               .policy = walk.policy);
        rc = rc == -ENOSPC ? -ERR_TOO_WIDE : rc;
    }
    if (rc == 0) {
        rc = change_tree(&walk, path);
    }
    if (rc == 0 && walk.is_recursive) {
        rc = trash_follow_policy_as(call, 0, msg);
    }
    cluster_policy_note_kept(walk.n_kept_encrypted);
    if (rc == 0 && walk.n_refused > 0) {
        errmsg_set(msg, "%" PRIu64 " files or directories could not be changed",
                   walk.n_refused);
        rc = -EPERM;
    }
    free(walk.next.directories);
    light_client_close(&light);
    return rc;
}

/* The disk space of the shard's reservations if `usual` is the default. */
static int read_reserved(const struct tree_call *call,
                         uint32_t shard,
                         uint32_t usual,
                         uint64_t *ret_size)
{
    Gabion__ReadAccountsReply *reply;
    int rc = CALL_READ_ACCOUNTS(
        to_leader(LEADER_CALL(call->rpc, call->map, .shard = shard,
                              .timeout_ms = CALL_MS, .attempt_ms = CALL_MS)),
        &reply, .k = policy_k(usual), .m = policy_m(usual));

    if (rc == 0) {
        *ret_size = reply->reserved;
        gabion__read_accounts_reply__free_unpacked(reply, nullptr);
    }
    return rc;
}

/* A shard that is down must not prevent the change, so the sum ends there. */
static uint64_t sum_growth(const struct tree_call *call, uint32_t policy)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < call->map->n_shards; i++) {
        uint64_t before = 0;
        uint64_t after = 0;

        if (read_reserved(call, i, get_default(call), &before) != 0 ||
            (before > 0 && read_reserved(call, i, policy, &after) != 0)) {
            break;
        }
        sum += after > before ? after - before : 0;
    }
    return sum;
}

int cluster_policy_check_default(const struct tree_call *call,
                                 uint32_t policy,
                                 struct errmsg *msg)
{
    const struct objio_policy *usual = &call->map->policy;
    const struct objio_policy coding = policy_to_objio(policy, usual);
    struct cluster_space space = { 0 };
    uint64_t available = UINT64_MAX;
    uint64_t total;
    uint64_t needed;

    if (call->map->feature_level < FEATURE_LEVEL_DORMANCY ||
        coding.m * usual->k <= usual->m * coding.k) {
        return 0;
    }
    needed = sum_growth(call, policy) / (coding.k + coding.m) * coding.k;
    if (needed > 0 && cluster_space_query(call->rpc, call->map, &space) == 0) {
        cluster_space_sum(&space, &coding, &total, &available);
    }
    cluster_space_clear(&space);
    if (needed > available) {
        errmsg_set(msg, "no space for this policy, which also applies to "
                        "preallocated ranges: see gabion df");
        return -ENOSPC;
    }
    return 0;
}

int cluster_policy_default_to_mirror(struct rpc_client *rpc,
                                     struct cluster_map *map,
                                     struct errmsg *msg)
{
    Gabion__SetSetting policy = GABION__SET_SETTING__INIT;

    policy.setting = GABION__SETTING__SETTING_POLICY;
    policy.value = policy_pack(1, 1);
    return map->policy.m == 0
               ? ADMINISTER(rpc, map, msg, SETTING, .setting = &policy)
               : 0;
}

int cluster_policy_protect(const struct tree_call *call,
                           bool spares_own,
                           struct errmsg *msg)
{
    struct light_client light = { .rpc = call->rpc,
                                  .map = call->map,
                                  .msg = msg };
    struct walk walk = { .call = call,
                         .is_recursive = true,
                         .only_protects = true,
                         .spares_own = spares_own,
                         .batch = { &light, report_refusal,
                                    .context = &walk } };
    int rc = change_tree(
        &walk, &(struct tree_path){ .ino = FILESYSTEM_ROOT, .type = S_IFDIR });

    if (rc == 0) {
        struct tree_call on_root = *call;

        on_root.command = &(const struct tree_command){ 0 };
        on_root.operands = (const char *const[]){ "/", nullptr };
        on_root.n_operands = 1;
        rc = trash_follow_policy_as(&on_root, 0, msg);
    }
    free(walk.next.directories);
    light_client_close(&light);
    return rc;
}
