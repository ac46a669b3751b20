/* Making all changes of a client durable, and reporting those that are not. */
#include "client/api/fs_journal.h"
#include "client/fs/fs_impl.h"
#include "client/ledger/ledger_journal.h"

static void describe_unsaved(size_t n_names,
                             uint64_t n_bytes,
                             int rc,
                             struct errmsg *msg)
{
    if (n_names > 0 && n_bytes > 0) {
        errmsg_set(msg,
                   "%llu bytes and %zu metadata changes could not be saved: %s",
                   (unsigned long long)n_bytes, n_names, err_text(rc));
    } else if (n_names > 0) {
        errmsg_set(msg, "%zu metadata changes could not be saved: %s", n_names,
                   err_text(rc));
    } else if (n_bytes > 0) {
        errmsg_set(msg, "%llu bytes could not be saved: %s",
                   (unsigned long long)n_bytes, err_text(rc));
    } else {
        errmsg_set(msg,
                   "cannot confirm that the latest changes are durable: %s",
                   err_text(rc));
    }
}

int fs_sync(struct client *client)
{
    uint64_t unused;
    int names_rc = leases_sync(client->leases, nullptr);
    int rc = file_store_sync(client->files, &unused);

    return rc != 0 ? rc : names_rc;
}

int fs_write_back(struct client *client)
{
    int rc = file_store_commit(client->files, UINT32_MAX);

    return file_error_is_transient(rc) ? rc
                                       : leases_sync(client->leases, nullptr);
}

uint64_t fs_n_losses(struct client *client)
{
    return session_n_lost(client->session) + file_store_n_losses(client->files);
}

int fs_syncfs(struct client *client, struct errmsg *msg)
{
    uint64_t error_seq = leases_error_seq(client->leases);
    uint64_t n_bytes = 0;
    int names_rc = leases_sync(client->leases, &error_seq);
    size_t n_names = names_rc != 0 ? session_n_deferred(client->session) : 0;
    int rc = file_store_sync(client->files, &n_bytes);

    rc = rc != 0 ? rc : names_rc;
    if (rc != 0) {
        describe_unsaved(n_names, n_bytes, rc, msg);
    }
    ledger_shrink_journal(client->config.ledger);
    return rc;
}
