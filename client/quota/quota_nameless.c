/* The files that this client uses although they have no name. The shards'
 * totals omit them, because a shard learns only later whether a removed file
 * was open, and a removal must make room at once. */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/thread/lock_guard.h"

#include "client/quota/quotas_impl.h"

/* Only a survey removes one. */
struct nameless_file {
    struct hash_link link;
    uint64_t ino CACHED;
    struct nameless_file *next CACHED; /* in that survey */
};

/* Whether the file would count here without a name. A gateway's draft has no
 * directory, and its writer charges it. */
static bool may_count(struct quotas *quotas,
                      uint64_t ino,
                      struct inode_info *ret_info)
{
    if (!session_knows_of_quotas(quotas->config.session) ||
        quotas->config.is_read_only) {
        return false;
    }
    *ret_info = inode_info_of(quotas->config.inodes, ino);
    return ret_info->is_referenced && S_ISREG(ret_info->mode) &&
           ret_info->found_in != 0;
}

static struct quota_target target_of(const struct inode_info *info,
                                     const Gabion__Attr *attr)
{
    return (struct quota_target){ info->found_in, 0, attr->uid, attr->gid };
}

int quotas_keep_if_open(struct quotas *quotas,
                        uint64_t ino,
                        struct quota_charge *charge)
{
    struct inode_info info;
    Gabion__Attr attr;
    int rc;

    if (!may_count(quotas, ino, &info) || info.n_open == 0) {
        return 0;
    }
    rc = quotas->config.get_attr(quotas->config.client, ino, &attr);
    if (rc == 0 && attr.nlink == 1) {
        rc = quotas_find(quotas, target_of(&info, &attr), charge);
    }
    if (rc == 0 && charge->set.n > 0) {
        rc = allowances_keep(&quotas->allowances, &charge->set,
                             quota_amount_of(&attr));
        if (rc == 0) {
            charge->amount = quota_amount_of(&attr);
        }
    }
    return rc == -ETIMEDOUT || rc == -EHOSTUNREACH || rc == -EINTR ? rc : 0;
}

/* Without memory the file is noted again at the next heartbeat. */
void quotas_note_nameless(struct quotas *quotas, uint64_t ino)
{
    struct inode_info info;
    struct nameless_file *file;

    if (!may_count(quotas, ino, &info)) {
        return;
    }
    LOCK_GUARD(&quotas->lock);
    if (hash_table_find(&quotas->nameless, hash_u64(ino)) == nullptr &&
        (file = malloc(sizeof *file)) != nullptr) {
        file->ino = ino;
        hash_table_insert(&quotas->nameless, &file->link, hash_u64(ino));
        allowances_want_survey(&quotas->allowances, info.n_open > 0);
    }
}

/* A file without a handle may have an O_PATH descriptor, but a small one is
 * also held without any use (inode_orphan.c).
 * Errors: -ENOENT the file counts towards no quota, or has a name */
static int count_file(struct quotas *quotas, uint64_t ino)
{
    const struct quotas_config *config = &quotas->config;
    struct inode_info info = inode_info_of(config->inodes, ino);
    struct quota_charge charge = { 0 };
    Gabion__Attr attr;
    int rc = info.is_referenced && info.may_open_orphan
                 ? config->get_attr(config->client, ino, &attr)
                 : -ENOENT;

    if (rc != 0) {
        return rc;
    }
    if (attr.nlink > 0 ||
        (info.n_open == 0 && quota_amount_of(&attr).bytes <= FILE_INLINE_MAX)) {
        return -ENOENT;
    }
    rc = quotas_find(quotas, target_of(&info, &attr), &charge);
    if (rc != 0 || charge.set.n == 0) {
        return rc != 0 ? rc : -ENOENT;
    }
    return allowances_add_nameless(&quotas->allowances, &charge.set,
                                   quota_amount_of(&attr),
                                   info.is_unlinked_here);
}

static struct nameless_file *list_files(struct quotas *quotas)
{
    struct nameless_file *first = nullptr;

    LOCK_GUARD(&quotas->lock);
    HASH_TABLE_FOR_EACH (link, &quotas->nameless) {
        struct nameless_file *file =
            HASH_ENTRY(link, struct nameless_file, link);

        file->next = first;
        first = file;
    }
    return first;
}

int quota_nameless_survey(void *context)
{
    struct quotas *quotas = context;
    struct nameless_file *next = list_files(quotas);
    int rc = 0;

    while (rc == 0 && next != nullptr) {
        struct nameless_file *file = next;

        next = file->next;
        rc = count_file(quotas, file->ino);
        if (rc == -ENOENT) {
            LOCK_GUARD(&quotas->lock);
            hash_table_remove(&quotas->nameless, &file->link);
            free(file);
            rc = 0;
        }
    }
    return rc;
}

void quota_nameless_close(struct quotas *quotas)
{
    HASH_TABLE_FOR_EACH (link, &quotas->nameless) {
        free(HASH_ENTRY(link, struct nameless_file, link));
    }
    hash_table_close(&quotas->nameless);
}
