#include "storaged/access/identity_renewer.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cluster/identity/renewal.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/thread/worker.h"
#include "common/tls/authority.h"
#include "storaged/state/map_tracker.h"

#define NAME "identity.pem"

constexpr int POLL_MS = 2000; /* how often the files are checked */

/* Indexes of the two identity files. */
enum {
    CONFIGURED,
    OWN,
    N_FILES
};

struct identity_renewer {
    struct identity_renewer_config config;
    char *own; /* owned: path of the file in the data directory */
    struct worker worker;

    /* Used only by the worker thread. */
    struct identity_stamp stamps[N_FILES];
    struct renewal renewal;
};

/* Whether it is the identity of node `id`. */
static bool belongs_to_node(const struct identity *identity, uint64_t id)
{
    const struct role *role = identity_role(identity);

    return role->kind == ROLE_NODE && role->id == id;
}

/* Return the identity that was issued later, and release the other. Either may
 * be NULL. */
static struct identity *choose_newer(struct identity *a, struct identity *b)
{
    bool is_b = a == nullptr ||
                (b != nullptr && identity_issued_s(b) > identity_issued_s(a));

    identity_unref(is_b ? a : b);
    return is_b ? b : a;
}

/* ------------------------------------------------------------------- start */

/* Load the renewed identity from the data directory; NULL if there is no usable
 * one. */
static struct identity *load_own(const char *dir, uint32_t id)
{
    struct identity_stamp stamp = { 0 };
    struct identity *identity = nullptr;
    struct errmsg msg = { "out of memory" };
    char *path;
    int rc;

    if (asprintf(&path, "%s/" NAME, dir) < 0) {
        return nullptr;
    }
    rc = identity_load_changed(path, &stamp, &identity, &msg);
    free(path);
    if (rc == 0 && belongs_to_node(identity, id)) {
        return identity;
    }
    identity_unref(identity);
    if (rc != -ENOENT && rc != -ERR_NOT_YET_VALID) {
        log_warn("ignoring the renewed identity error=\"%s\"",
                 rc == 0 ? "it belongs to another node" : msg.text);
    }
    return nullptr;
}

/* Issue an identity for node `id`, in memory only. */
static int issue_own(const char *authority_path,
                     uint32_t id,
                     struct identity **ret_identity,
                     struct errmsg *msg)
{
    const struct role role = { .kind = ROLE_NODE, .id = id };
    struct authority *authority = nullptr;
    struct key_request *key = nullptr;
    char *certificates = nullptr;
    int rc = authority_load(authority_path, &authority, msg);

    if (rc == 0) {
        rc = key_request_new(&key);
    }
    if (rc == 0) {
        rc = authority_sign_request(authority, key_request_text(key), &role,
                                    AUTHORITY_RENEWABLE_VALID_S, &certificates);
    }
    if (rc == 0) {
        rc = key_request_to_identity(key, certificates, ret_identity, msg);
    }
    if (rc == 0) {
        log_info("audit renewed=node/%" PRIu32 " reason=expired", id);
    }
    free(certificates);
    key_request_free(key);
    authority_free(authority);
    return rc;
}

int identity_renewer_load(const char *path,
                          const char *authority,
                          const char *dir,
                          uint32_t id,
                          struct identity **ret_identity,
                          struct errmsg *msg)
{
    struct identity *configured = nullptr;
    struct identity *own;
    int rc = identity_load(path, &configured, msg);

    if (rc == 0 && !belongs_to_node(configured, id)) {
        errmsg_set(msg, "%s: this is not the identity of node %" PRIu32, path,
                   id);
        identity_unref(configured);
        return -EINVAL;
    }
    own = load_own(dir, id);
    if (configured == nullptr && own == nullptr) {
        if (rc == -EKEYEXPIRED && authority != nullptr) {
            return issue_own(authority, id, ret_identity, msg);
        }
        return rc;
    }
    *ret_identity = choose_newer(configured, own);
    return 0;
}

/* ------------------------------------------------------------------- reload */

/* Use another identity from now on. Takes over the reference. */
static void switch_identity(struct identity_renewer *renewer,
                            struct identity *identity)
{
    identity_unref(renewer->config.identity);
    renewer->config.identity = identity;
    expiry_set(renewer->config.expiry, identity);
    renewer->config.changed(renewer->config.context, identity);
    log_info("a new certificate is in use days_left=%" PRId64,
             (identity_expires_s(identity) - clock_real_ns() / 1000000000) /
                 86400);
}

static void reload_files(struct identity_renewer *renewer)
{
    const char *const paths[] = {
        [CONFIGURED] = renewer->config.path, [OWN] = renewer->own
    };
    uint64_t id = identity_role(renewer->config.identity)->id;

    for (size_t i = 0; i < N_FILES; i++) {
        struct identity *current = renewer->config.identity;
        struct identity *found = nullptr;
        struct errmsg msg = { "out of memory" };
        bool is_first_check = renewer->stamps[i].changed_ns == 0;
        int rc =
            identity_load_changed(paths[i], &renewer->stamps[i], &found, &msg);

        if (rc == 0 && belongs_to_node(found, id) &&
            identity_issued_s(found) > identity_issued_s(current)) {
            switch_identity(renewer, found);
            continue;
        }
        identity_unref(found);
        if (rc == -EKEYEXPIRED && is_first_check) {
            continue; /* the node has started with its successor */
        }
        if (rc != 0 && rc != -EALREADY && rc != -ENOENT) {
            log_warn("cannot reload the identity, keeping the current one "
                     "error=\"%s\"",
                     msg.text);
        }
    }
}

/* NULL unless the file holds a valid identity of node `id`. */
static struct identity *try_file(const char *path, uint32_t id)
{
    struct identity *identity = nullptr;
    struct errmsg ignored;

    if (identity_load(path, &identity, &ignored) == 0 &&
        belongs_to_node(identity, id)) {
        return identity;
    }
    identity_unref(identity);
    return nullptr;
}

/* The identity was chosen or issued while the time was wrong, or it has
 * expired. Switch to any that is valid now. */
static void replace_outdated(struct identity_renewer *renewer)
{
    const struct identity_renewer_config *config = &renewer->config;
    uint32_t id = (uint32_t)identity_role(config->identity)->id;
    struct identity *found =
        renewal_revert(&renewer->renewal, config->identity);
    struct errmsg ignored;

    if (found == nullptr) {
        found = choose_newer(try_file(config->path, id),
                             try_file(renewer->own, id));
    }
    if (found == nullptr && config->authority != nullptr) {
        (void)issue_own(config->authority, id, &found, &ignored);
    }
    if (found != nullptr) {
        switch_identity(renewer, found);
    }
}

/* ------------------------------------------------------------------- renew */

/* renewal.keep */
static int save(void *context,
                const struct key_request *key,
                const char *certificates)
{
    struct identity_renewer *renewer = context;
    struct errmsg msg = { "out of memory" };
    char target[PATH_MAX] = "";
    bool is_link = readlink(renewer->own, target, sizeof target - 1) > 0 &&
                   target[0] == '/';
    int rc = key_request_save(key, certificates,
                              is_link ? target : renewer->own, &msg);

    if (rc != 0) {
        log_warn("cannot save the renewed certificate error=\"%s\"", msg.text);
    }
    return rc;
}

/* renewal.should_abort */
static bool should_abort(void *context)
{
    const struct identity_renewer *renewer = context;

    return worker_is_stopping(&renewer->worker);
}

static void renew(struct identity_renewer *renewer)
{
    struct cluster_map *map = map_tracker_get(renewer->config.maps);

    if (renewal_step(&renewer->renewal, renewer->config.identity, map) == 0) {
        reload_files(renewer);
    }
    renewer->config.expiry->renewal_fails =
        renewal_is_failing(&renewer->renewal);
    cluster_map_unref(map);
}

/* worker_step */
static int64_t step(void *context)
{
    struct identity_renewer *renewer = context;

    reload_files(renewer);
    if (!identity_is_in_date(renewer->config.identity)) {
        replace_outdated(renewer);
    }
    renew(renewer);
    return POLL_MS;
}

/* --------------------------------------------------------------- life cycle */

int identity_renewer_new(const struct identity_renewer_config *config,
                         struct identity_renewer **ret_renewer)
{
    struct identity_renewer *renewer = calloc(1, sizeof *renewer);

    if (renewer == nullptr) {
        return -ENOMEM;
    }
    renewer->config = *config;
    renewer->config.identity = identity_ref(config->identity);
    renewer->renewal = (struct renewal){ .rpc = config->rpc,
                                         .should_abort = should_abort,
                                         .keep = save,
                                         .context = renewer };
    if (asprintf(&renewer->own, "%s/" NAME, config->dir) < 0) {
        renewer->own = nullptr;
        identity_renewer_free(renewer);
        return -ENOMEM;
    }
    *ret_renewer = renewer;
    return 0;
}

void identity_renewer_free(struct identity_renewer *renewer)
{
    if (renewer != nullptr) {
        identity_unref(renewer->config.identity);
        renewal_close(&renewer->renewal);
        free(renewer->own);
        free(renewer);
    }
}

int identity_renewer_start(struct identity_renewer *renewer)
{
    return renewer != nullptr
               ? worker_start_shared(&renewer->worker, "identity", step,
                                     renewer, 0)
               : 0;
}

void identity_renewer_stop(struct identity_renewer *renewer)
{
    if (renewer != nullptr) {
        worker_stop(&renewer->worker);
    }
}
