#include "gateway/backend.h"

#include <errno.h>
#include <stdlib.h>

#include "common/tls/identity.h"

#include "client/api/fs_whole.h"
#include "gateway/auth/users.h"
#include "gateway/bucket/first_buckets.h"
#include "gateway/events/default_lock.h"
#include "gateway/events/webhook_notifier.h"
#include "gateway/lifecycle/lifecycle.h"
#include "gateway/memory.h"
#include "gateway/multipart/expiry.h"
#include "gateway/store/store.h"
#include "gateway/sts/issuers.h"

/* Whole files are stored when they are published, whatever this is. */
constexpr int WRITEBACK_MS = 5000;

/* Nodes hide the users and their secret from an ordinary client. */
static int check_identity(const char *path, struct errmsg *msg)
{
    struct identity *identity = nullptr;
    int rc = path != nullptr ? identity_load(path, &identity, msg) : 0;

    if (identity != nullptr && identity_role(identity)->kind != ROLE_ADMIN) {
        errmsg_set(msg,
                   "%s is not an administrator's identity, which the gateway "
                   "needs to verify access keys",
                   path);
        rc = -EPERM;
    }
    identity_unref(identity);
    return rc;
}

static struct client_config make_config(const struct gateway_options *options)
{
    return (struct client_config){
        .seeds = options->seeds,
        .n_seeds = options->n_seeds,
        .subdir = "",
        .identity = options->identity,
        .timeout_ms = options->timeout_ms,
        .writeback_ms = WRITEBACK_MS,
        .cache_size = memory_divide(options->memory).file_data_size,
        .atime = ATIME_NONE,
        .manages_retention = true,
        .whole_files_only = true,
    };
}

int backend_new(const struct gateway_options *options,
                const struct client_description *description,
                bool (*is_interrupted)(void),
                struct backend **ret_backend,
                struct errmsg *msg)
{
    struct client_config config = make_config(options);
    struct backend *backend = calloc(1, sizeof *backend);
    int rc = -ENOMEM;

    msg->text[0] = '\0';
    if (backend != nullptr) {
        backend->load = calloc(1, sizeof *backend->load);
        rc = backend->load != nullptr ? check_identity(options->identity, msg)
                                      : -ENOMEM;
    }
    if (rc == 0) {
        config.description = *description;
        config.description.load = backend->load;
        rc = fs_connect(&config, is_interrupted, &backend->client, msg);
    }
    if (rc == 0) {
        rc = users_new(backend->client, &backend->users);
    }
    if (rc == 0) {
        rc = issuers_new(&backend->issuers);
    }
    if (rc == 0) {
        rc = store_new(backend->client, options->buckets, &backend->store, msg);
    }
    if (rc == 0) {
        rc = upload_expiry_start(backend->store, options->upload_expiry_ms,
                                 &backend->expiry);
    }
    if (rc == 0) {
        rc = lifecycle_start(backend->store, options->lifecycle_day_ms,
                             &backend->lifecycle);
    }
    if (rc == 0) {
        rc = default_lock_start(backend->store, options->lifecycle_day_ms,
                                &backend->default_lock);
    }
    if (rc == 0) {
        rc = notifier_start(backend->store, backend->users, options->region,
                            &options->webhooks, &backend->notifier);
    }
    if (rc != 0) {
        goto fail;
    }
    first_buckets_create(backend->store, backend->users, options->admin,
                         options->create_buckets);
    *ret_backend = backend;
    return 0;
fail:
    if (msg->text[0] == '\0') {
        errmsg_set(msg, "cannot start: %s", err_text(rc));
    }
    backend_free(backend);
    return rc;
}

void backend_free(struct backend *backend)
{
    if (backend != nullptr) {
        notifier_stop(backend->notifier);
        default_lock_stop(backend->default_lock);
        lifecycle_stop(backend->lifecycle);
        upload_expiry_stop(backend->expiry);
        store_free(backend->store);
        issuers_free(backend->issuers);
        users_free(backend->users);
        (void)fs_disconnect(backend->client);
        free(backend->load);
        free(backend);
    }
}

int backend_probe(const struct backend *backend)
{
    struct fs_info root;
    int rc = fs_whole_stat(backend->client, fs_root(backend->client), &root);

    fs_info_clear(&root);
    return rc;
}
