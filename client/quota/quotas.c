#include "client/quota/quotas.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/root_only.h"
#include "common/clock.h"
#include "common/mix64.h"
#include "common/thread/lock_guard.h"
#include "proto/stubs.pb-c.h"

#include "client/quota/quotas_impl.h"

/* Parents from different moments may form a cycle. */
constexpr unsigned DEPTH_MAX = 65536;

static int survey(void *context)
{
    quota_inherited_survey(context);
    return quota_nameless_survey(context);
}

int quotas_new(const struct quotas_config *config, struct quotas **ret_quotas)
{
    struct quotas *quotas = calloc(1, sizeof *quotas);

    if (quotas == nullptr) {
        return -ENOMEM;
    }
    allowances_init(&quotas->allowances, config->meta, config->files,
                    config->leases, survey, quotas);
    quotas->config = *config;
    (void)pthread_mutex_init(&quotas->lock, nullptr);
    *ret_quotas = quotas;
    return 0;
}

void quotas_stop(struct quotas *quotas)
{
    if (quotas != nullptr) {
        allowances_stop(&quotas->allowances);
    }
}

void quotas_free(struct quotas *quotas)
{
    if (quotas != nullptr) {
        quota_nameless_close(quotas);
        allowances_close(&quotas->allowances);
        (void)pthread_mutex_destroy(&quotas->lock);
        free(quotas->inherited.files);
        free(quotas);
    }
}

/* --------------------------------------------------------------- ancestors */

static struct known_parent *slot_of(struct quotas *quotas, uint64_t ino)
{
    return &quotas->parents[mix64(ino) % QUOTA_PARENTS_SIZE];
}

void quotas_note_move(struct quotas *quotas, uint64_t ino)
{
    LOCK_GUARD(&quotas->lock);
    slot_of(quotas, ino)->ino = 0;
}

/* Unlike GetAttr, this RPC recalls no lease, and goes above a client's realm.
 */
int quotas_fetch_parent(struct quotas *quotas,
                        uint64_t ino,
                        uint64_t *ret_parent)
{
    int64_t read_ms = clock_boot_ms();
    Gabion__AncestorsReply *reply;
    int rc = CALL_ANCESTORS(meta_to_inode(quotas->config.meta, ino), &reply,
                            .ino = ino);

    if (rc != 0) {
        return rc;
    }
    *ret_parent = reply->n_ino > 0
                      ? reply->ino[0]
                      : inode_info_of(quotas->config.inodes, ino).found_in;
    (void)pthread_mutex_lock(&quotas->lock);
    *slot_of(quotas, ino) = (struct known_parent){ ino, *ret_parent, read_ms };
    for (size_t i = 1; i < reply->n_ino; i++) {
        *slot_of(quotas, reply->ino[i - 1]) =
            (struct known_parent){ reply->ino[i - 1], reply->ino[i], read_ms };
    }
    (void)pthread_mutex_unlock(&quotas->lock);
    gabion__ancestors_reply__free_unpacked(reply, nullptr);
    return 0;
}

static int get_parent(struct quotas *quotas, uint64_t ino, uint64_t *ret_parent)
{
    struct inode *inode = inode_find(quotas->config.inodes, ino);
    struct known_parent known;
    Gabion__Attr attr;
    bool is_cached =
        inode != nullptr && inode_attr(inode, &attr) && attr.parent != 0;

    inode_put(inode);
    if (is_cached) {
        *ret_parent = attr.parent;
        return 0;
    }
    (void)pthread_mutex_lock(&quotas->lock);
    known = *slot_of(quotas, ino);
    (void)pthread_mutex_unlock(&quotas->lock);
    *ret_parent = known.parent;
    return known.ino == ino && clock_boot_ms() < known.read_ms + QUOTA_TERM_MS
               ? 0
               : quotas_fetch_parent(quotas, ino, ret_parent);
}

static bool contains(const struct quota_set *set, uint64_t key)
{
    bool is_found = false;

    for (size_t i = 0; i < set->n && !is_found; i++) {
        is_found = set->keys[i] == key;
    }
    return is_found;
}

static void add_quota(struct quotas *quotas,
                      uint64_t key,
                      struct quota_set *set)
{
    if (set->n < QUOTA_SET_MAX &&
        allowances_has_quota(&quotas->allowances, key) && !contains(set, key)) {
        set->keys[set->n++] = key;
    }
}

/* Add the quotas from `ino` upwards, as far as the first one in `exempt`. */
static int add_ancestors(struct quotas *quotas,
                         uint64_t ino,
                         const struct quota_set *exempt,
                         struct quota_set *set)
{
    int rc = 0;

    for (unsigned i = 0;
         rc == 0 && ino != 0 && i < DEPTH_MAX && !contains(exempt, ino); i++) {
        add_quota(quotas, ino, set);
        if (ino == FILESYSTEM_ROOT) {
            break;
        }
        rc = get_parent(quotas, ino, &ino);
    }
    return rc;
}

/* ----------------------------------------------------------------- charges */

uint32_t quotas_owner(const struct quotas *quotas, uint32_t owner)
{
    return root_only_squash(quotas->config.squash, owner);
}

int quotas_has_own(struct quotas *quotas, uint64_t directory, bool *ret_has)
{
    uint64_t key = quota_key(GABION__QUOTA_KIND__QUOTA_DIRECTORY, directory);
    bool has_any = session_has_quotas(quotas->config.session);
    int rc = has_any ? allowances_refresh(&quotas->allowances) : 0;

    *ret_has = has_any && allowances_has_quota(&quotas->allowances, key);
    return rc;
}

int quotas_find(struct quotas *quotas,
                struct quota_target target,
                struct quota_charge *charge)
{
    struct quota_set exempt = { .n = 0 };
    int rc;

    if (!session_has_quotas(quotas->config.session)) {
        return 0;
    }
    charge->allowances = &quotas->allowances;
    rc = allowances_refresh(&quotas->allowances);
    if (rc == 0) {
        rc = add_ancestors(quotas, target.from, &charge->set, &exempt);
    }
    add_quota(quotas, quota_key(GABION__QUOTA_KIND__QUOTA_USER, target.uid),
              &charge->set);
    add_quota(quotas, quota_key(GABION__QUOTA_KIND__QUOTA_GROUP, target.gid),
              &charge->set);
    return rc != 0 ? rc
                   : add_ancestors(quotas, target.ino, &exempt, &charge->set);
}

int quotas_find_gained(struct quotas *quotas,
                       uint64_t from,
                       uint64_t to,
                       struct quota_charge *charge)
{
    const struct quota_target target = { to, from, QUOTA_NO_OWNER,
                                         QUOTA_NO_OWNER };

    return from != to ? quotas_find(quotas, target, charge) : 0;
}

int quota_charge_begin(struct quota_charge *charge, struct quota_amount amount)
{
    int rc;

    assert(quota_is_zero(charge->amount));
    if (charge->set.n == 0 || quota_is_zero(amount)) {
        return 0;
    }
    rc = allowances_take(charge->allowances, &charge->set, amount);
    if (rc == 0) {
        charge->amount = amount;
    }
    return rc;
}

void quota_charge_end(struct quota_charge *charge)
{
    if (!quota_is_zero(charge->amount)) {
        allowances_spend(charge->allowances, &charge->set, charge->amount);
        charge->amount = (struct quota_amount){ 0, 0 };
    }
}

int quotas_total(struct quotas *quotas,
                 uint64_t directory,
                 struct quota_amount *ret_total)
{
    Gabion__UsageReply *reply;
    int rc = allowances_measure(&quotas->allowances);

    if (rc == 0) {
        rc = CALL_USAGE(meta_to_inode(quotas->config.meta, directory), &reply,
                        .directory = &directory, .n_directory = 1);
    }
    if (rc != 0) {
        return rc;
    }
    rc = reply->n_directory == 1 ? 0 : -EPROTO;
    if (rc == 0) {
        *ret_total = (struct quota_amount){ reply->directory[0]->bytes,
                                            reply->directory[0]->files };
    }
    gabion__usage_reply__free_unpacked(reply, nullptr);
    return rc;
}

/* ------------------------------------------------------------------ statfs */

/* `*least` is what the quotas so far have left. */
static void limit(const Gabion__Quota *quota,
                  struct quota_amount *least,
                  struct statvfs *stat)
{
    struct quota_amount left = quota_subtract(
        (struct quota_amount){ quota->bytes_max, quota->files_max },
        (struct quota_amount){ quota->bytes, quota->files });

    if (quota->bytes_max != 0 && left.bytes < least->bytes) {
        least->bytes = left.bytes;
        stat->f_blocks = howmany(quota->bytes_max, stat->f_frsize);
        stat->f_bfree = left.bytes / stat->f_frsize;
        stat->f_bavail = MIN(stat->f_bavail, stat->f_bfree);
    }
    if (quota->files_max != 0 && left.files < least->files) {
        least->files = left.files;
        stat->f_files = quota->files_max;
        stat->f_ffree = stat->f_favail = left.files;
    }
}

static int limit_by_target(struct quotas *quotas,
                           struct quota_target target,
                           struct quota_amount least,
                           struct statvfs *stat)
{
    struct quota_charge charge = { 0 };
    Gabion__AllowanceReply *reply = nullptr;
    int rc = quotas_find(quotas, target, &charge);

    if (rc != 0 || charge.set.n == 0) {
        return rc;
    }
    rc = allowances_inquire(&quotas->allowances, &charge.set, &reply);
    for (size_t i = 0; rc == 0 && i < reply->n_allowance; i++) {
        if (reply->allowance[i]->quota != nullptr) {
            limit(reply->allowance[i]->quota, &least, stat);
        }
    }
    gabion__allowance_reply__free_unpacked(reply, nullptr);
    return rc;
}

int quotas_limit_statfs(struct quotas *quotas,
                        uint64_t ino,
                        struct statvfs *stat)
{
    const struct quota_target target = { ino, 0, QUOTA_NO_OWNER,
                                         QUOTA_NO_OWNER };

    return limit_by_target(
        quotas, target, (struct quota_amount){ UINT64_MAX, UINT64_MAX }, stat);
}

int quotas_limit_statfs_of_owner(struct quotas *quotas,
                                 uint32_t uid,
                                 uint32_t gid,
                                 struct statvfs *stat)
{
    const struct quota_target target = { 0, 0, quotas_owner(quotas, uid),
                                         quotas_owner(quotas, gid) };
    const struct quota_amount left = { stat->f_bavail * stat->f_frsize,
                                       stat->f_favail };

    return limit_by_target(quotas, target, left, stat);
}
