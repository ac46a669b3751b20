/* Leases that are taken ahead, in the message of another. A lease costs two
 * commits, which take as long as dozens of changes under it.
 *
 * A program that changes one file or directory of a tree (chmod -R, rsync, rm
 * -r) probably changes the others next. Each lease that proves useful earns the
 * credit for more of its kind, which bounds the waste. */
#include <assert.h>
#include <sys/param.h>

#include "client/lease/leases_internal.h"

/* Number of inodes that one request considers. */
constexpr unsigned CANDIDATES_MAX = 1024;

/* Siblings that one credit pays for in a leased directory, where other mounts
 * are unlikely to want them. A program that follows another order than the
 * listing's, as `mv *` does, uses few of them soon. */
constexpr unsigned PER_CREDIT_LEASED = 8;

/* A walk must reach the directories before their leases are idle. Where the
 * nodes are far, a round trip costs more than a message of wasted leases. */
constexpr int DIRECTORIES_MAX = 64;

/* An rmdir is a sign of a recursive removal. */
constexpr int CREDIT_RMDIR = 16;

size_t lease_ahead_add_credit(struct leases *leases,
                              enum lease_kind kind,
                              int change)
{
    int max = kind == LEASE_FILE ? (int)LEASE_REQUEST_MAX - 1 : DIRECTORIES_MAX;
    int credit;

    assert(kind == LEASE_DIRECTORY || kind == LEASE_FILE);
    LOCK_GUARD(&leases->lock);
    credit = MIN(MAX(leases->credits[kind] + change, 0), max);
    leases->credits[kind] = credit;
    return (size_t)credit;
}

void leases_note_rmdir(struct leases *leases)
{
    if (leases != nullptr) {
        (void)lease_ahead_add_credit(leases, LEASE_DIRECTORY, CREDIT_RMDIR);
    }
}

/* Begin to take up to `max` leases near the wanted one. Returns their number.
 */
static size_t choose(struct leases *leases,
                     const struct lease_wish *wish,
                     size_t max,
                     struct lease **ret_leases)
{
    uint32_t shard = meta_client_shard(leases->config.meta, wish->ino);
    /* Across shards, every file that is moved or replaced needs a lease. */
    enum name_near files =
        lease_is_crossing(leases, shard) ? NAME_NEAR_FILES : NAME_NEAR_SIBLINGS;
    uint64_t near[CANDIDATES_MAX];
    size_t n_near = 0;
    size_t n = 0;

    if (max > 0 && lease_table_count(leases->table, shard) < LEASES_MAX) {
        n_near = name_cache_near(
            leases->config.names, wish->ino,
            wish->kind == LEASE_FILE ? files : NAME_NEAR_DIRECTORIES,
            CANDIDATES_MAX, near);
    }
    for (size_t i = 0; i < n_near && n < max; i++) {
        if (!inode_info_of(leases->config.inodes, near[i]).is_owned &&
            !session_has_deferred(leases->config.session, near[i]) &&
            !lease_is_contended(leases, near[i])) {
            ret_leases[n] =
                lease_table_begin_take(leases->table, near[i], shard, 0);
            n += ret_leases[n] != nullptr;
        }
    }
    return n;
}

size_t lease_ahead_choose(struct leases *leases,
                          const struct lease_wish *wish,
                          struct lease *ret_leases[LEASE_REQUEST_MAX - 1])
{
    uint64_t parent = inode_info_of(leases->config.inodes, wish->ino).found_in;
    bool is_far = meta_client_round_trip_ms(leases->config.meta) >= META_FAR_MS;
    size_t per_credit =
        (wish->kind == LEASE_FILE ? leases_has(leases, parent) : is_far)
            ? PER_CREDIT_LEASED
            : 1;
    size_t n;

    if (wish->is_alone || lease_is_contended(leases, wish->ino)) {
        return 0;
    }
    n = lease_ahead_add_credit(leases, wish->kind, 0) * per_credit;
    n = choose(leases, wish, MIN(n, LEASE_REQUEST_MAX - 1), ret_leases);
    (void)lease_ahead_add_credit(leases, wish->kind,
                                 -(int)howmany(n, per_credit));
    return n;
}
