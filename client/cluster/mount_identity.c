#include "client/cluster/mount_identity.h"

#include <errno.h>
#include <stdlib.h>

#include "common/log.h"
#include "common/thread/lock_guard.h"

int mount_identity_load(const char *path,
                        const Gabion__SavedIdentity *inherited,
                        bool avoids_file,
                        struct identity **ret_identity,
                        struct errmsg *msg)
{
    int rc = -ENOENT;

    *ret_identity = nullptr;
    if (inherited == nullptr) {
        return path != nullptr ? identity_load(path, ret_identity, msg) : 0;
    }
    if (!avoids_file && path != nullptr) {
        rc = identity_load(path, ret_identity, nullptr);
    }
    return rc == 0 ? 0 : identity_restore(inherited->text, ret_identity, msg);
}

Gabion__SavedIdentity *mount_identity_save(struct mount_identity *own,
                                           struct arena *arena)
{
    LOCK_GUARD(&own->lock);
    char *text =
        own->identity != nullptr ? identity_print(own->identity) : nullptr;
    Gabion__SavedIdentity *saved = nullptr;

    if (text != nullptr) {
        saved = SAVED_NEW(arena, saved_identity);
        saved->text = text;
        arena_defer(arena, free, text);
    }
    return saved;
}

static void record(struct mount_identity *own)
{
    struct arena arena = { 0 };
    const Gabion__SavedIdentity *saved =
        own->ledger != nullptr ? mount_identity_save(own, &arena) : nullptr;

    if (saved != nullptr) {
        ledger_put(own->ledger, LEDGER_KEY(LEDGER_IDENTITY, 0, 0),
                   &saved->base);
    }
    arena_close(&arena);
}

/* Authenticate with `identity` from now on, taking over the reference. */
static void use_identity(struct mount_identity *own, struct identity *identity)
{
    bool is_new =
        own->identity != nullptr && !identity_is_same(own->identity, identity);

    (void)pthread_mutex_lock(&own->lock);
    identity_unref(own->identity);
    own->identity = identity;
    (void)pthread_mutex_unlock(&own->lock);
    record(own);
    if (rpc_client_set_identity(own->renewal.rpc, identity) != 0) {
        log_warn("cannot apply the new identity, some connections still use "
                 "the old one");
    } else if (is_new) {
        log_info("identity reloaded");
    }
}

/* Reload the file if it has changed. An invalid file is logged once. */
static void reload_file(struct mount_identity *own)
{
    struct identity *identity = nullptr;
    struct errmsg msg = { "out of memory" };
    int rc = identity_load_changed(own->path, &own->stamp, &identity, &msg);

    if (rc != -EALREADY) {
        own->has_bad_file = rc != 0;
    }
    if (rc == 0) {
        expiry_set(&own->expiry, identity);
        use_identity(own, identity);
    } else if (rc == -ENOENT) {
        own->stamp = (struct identity_stamp){ 0 };
    } else if (rc != -EALREADY) {
        log_warn("cannot reload the identity file, keeping the current "
                 "identity error=\"%s\"",
                 msg.text);
    }
}

/* renewal.keep */
static int keep(void *context,
                const struct key_request *key,
                const char *certificates)
{
    struct mount_identity *own = context;
    struct identity *identity = nullptr;
    struct errmsg msg = { "out of memory" };
    int rc = key_request_save(key, certificates, own->path, &msg);

    if (rc == 0) {
        reload_file(own);
        return 0;
    }
    log_warn("cannot save the renewed certificate, it will be lost at unmount "
             "error=\"%s\"",
             msg.text);
    rc = key_request_to_identity(key, certificates, &identity, &msg);
    if (rc == 0) {
        use_identity(own, identity);
    }
    return rc;
}

/* renewal.should_abort */
static bool should_abort(void *context)
{
    const struct mount_identity *own = context;

    return worker_is_stopping(own->worker);
}

void mount_identity_init(struct mount_identity *own,
                         struct identity_origin origin,
                         struct rpc_client *rpc,
                         const struct worker *worker)
{
    *own = (struct mount_identity){
        .path = origin.path,
        .ledger = origin.ledger,
        .identity = identity_ref(origin.identity),
        .renewal = { .rpc = rpc,
                     .should_abort = should_abort,
                     .keep = keep,
                     .context = own },
        .worker = worker,
    };
    (void)pthread_mutex_init(&own->lock, nullptr);
    record(own);
}

void mount_identity_close(struct mount_identity *own)
{
    (void)pthread_mutex_destroy(&own->lock);
    renewal_close(&own->renewal);
    identity_unref(own->identity);
}

void mount_identity_refresh(struct mount_identity *own,
                            const struct cluster_map *map)
{
    reload_file(own);
    if (own->identity != nullptr) {
        struct identity *previous =
            renewal_revert(&own->renewal, own->identity);
        int rc;

        if (previous != nullptr) {
            use_identity(own, previous);
        }
        rc = renewal_step(&own->renewal, own->identity, map);
        own->expiry.renewal_fails =
            rc != 0 && renewal_is_failing(&own->renewal);
    }
}
