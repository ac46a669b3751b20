#include "storaged/join/registrar.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/join_address.h"
#include "cluster/calls/routes.h"
#include "cluster/time/agreed_time.h"
#include "common/clock.h"
#include "common/config/text_file.h"
#include "common/container.h"
#include "common/log.h"
#include "common/random.h"
#include "common/rpc/rpc_caller.h"
#include "common/rpc_address.h"
#include "common/thread/thread_pool.h"
#include "common/tls/authority.h"
#include "common/tls/join_token.h"
#include "storaged/join/formation.h"
#include "storaged/join/join_log.h"
#include "storaged/state/map_tracker.h"

constexpr int CALL_MS = 5000;
constexpr int STOP_GRACE_MS = 1000;
constexpr int REFUSALS_PERIOD_MS = 1000;

/* That wait; their callers are not authenticated. */
constexpr unsigned JOINS_MAX = 64;

struct registrar {
    struct authority *authority; /* owned */
    char *conf;                  /* owned: the text of cluster.conf */
    char *keys;                  /* owned: the path of a file; or NULL */
    char *listen;                /* owned: address of the join server */
    struct cluster_map *first;   /* counted: built from `conf` */
    struct identity *identity;   /* counted */
    struct formation *formation; /* borrowed, as what follows */
    struct agreed_time *time;
    struct map_tracker *maps;
    struct rpc_client *rpc;
    struct rpc_server *server; /* owned: the join server; NULL: none */
    struct thread_pool *pool;  /* owned: one thread, which serves joins */
    _Atomic unsigned n_joins;  /* in the pool */
    struct join_log *log;      /* owned; of that thread */
    struct log_limit refusals;
    bool is_stopping; /* atomic */
};

/* ------------------------------------------------------------ using a token */

/* leader_call.should_abort */
static bool is_stopping(void *context)
{
    const struct registrar *registrar = context;

    return __atomic_load_n(&registrar->is_stopping, __ATOMIC_RELAXED);
}

/* Record the use of the token in shard 0. Errors: -EHOSTUNREACH it has no
 * leader; others, described in `msg` */
static int record_in_cluster(struct registrar *registrar,
                             const struct join_token *token,
                             struct errmsg *msg)
{
    struct cluster_map *map = map_tracker_get(registrar->maps);
    struct errmsg why = { "" };
    uint32_t replier = 0;
    uint64_t join = random_id();
    int rc;

    rc = CALL_ADMIT_JOIN(TO_LEADER(registrar->rpc, map, .timeout_ms = CALL_MS,
                                   .should_abort = is_stopping,
                                   .context = registrar, .replier = &replier,
                                   .msg = &why),
                         nullptr, .node = token->node,
                         .made_ms = (uint64_t)token->made_ms, .join = join);
    cluster_map_unref(map);
    if (rc != 0 && replier != 0) {
        errmsg_set(msg, "%s", why.text);
    } else if (rc != 0 && rc != -EHOSTUNREACH) {
        errmsg_set(msg, "metadata shard 0, which stores the cluster map, is "
                        "unreachable: try again");
        return -EAGAIN;
    }
    return rc;
}

/* A founder whose clock was ahead must not make new tokens look old. */
static bool precedes_bootstrap(struct registrar *registrar,
                               const struct join_token *token)
{
    int64_t created_ns;

    if (formation_state(registrar->formation) == FORMATION_WAITING) {
        return false;
    }
    created_ns = formation_get_list(registrar->formation)->created_ns;
    return token->made_ms <= created_ns / 1000000 &&
           created_ns <= clock_real_ns();
}

/* Whether this node knows that the token has been used or superseded. */
static bool is_used(struct registrar *registrar, const struct join_token *token)
{
    uint64_t made_ms = (uint64_t)token->made_ms;
    struct cluster_map *map = map_tracker_get(registrar->maps);
    const struct cluster_node *node = cluster_map_node(map, token->node);
    bool is_in_map = node != nullptr && node->joined_ms >= made_ms;

    cluster_map_unref(map);
    return is_in_map || join_log_has(registrar->log, token->node, made_ms) ||
           precedes_bootstrap(registrar, token);
}

/* Invalidate the token durably, or describe why it is rejected. */
static int use_token(struct registrar *registrar,
                     const struct join_token *token,
                     struct errmsg *msg)
{
    bool is_recorded = false;
    int rc;

    if (is_used(registrar, token)) {
        errmsg_set(msg, JOIN_TOKEN_USED, token->node);
        return -EEXIST;
    }
    if (formation_state(registrar->formation) != FORMATION_WAITING) {
        rc = record_in_cluster(registrar, token, msg);
        if (rc != 0 && rc != -EHOSTUNREACH) {
            return rc;
        }
        is_recorded = rc == 0;
    }
    rc = join_log_add(registrar->log, token->node, (uint64_t)token->made_ms);
    if (rc != 0 && !is_recorded) {
        errmsg_set(msg,
                   "the node with the certificate authority cannot record the "
                   "use of the token: %s",
                   err_text(rc));
        return rc;
    }
    return 0;
}

/* --------------------------------------------------------------------- join */

/* Build the node's cluster.conf, which the caller frees. A node that was added
 * later is appended to the original file. Errors: -ENOENT no such node; -ENOMEM
 */
static int print_conf(struct registrar *registrar,
                      uint32_t id,
                      char **ret_conf,
                      char ret_address[RPC_TARGET_SIZE_MAX])
{
    struct cluster_map *map = map_tracker_get(registrar->maps);
    const struct cluster_node *node = cluster_map_node(map, id);
    int rc = node != nullptr ? 0 : -ENOENT;

    (void)snprintf(ret_address, RPC_TARGET_SIZE_MAX, "%s",
                   node != nullptr ? node->address : "");
    if (rc == 0) {
        char *added =
            cluster_map_node(registrar->first, id) != nullptr
                ? strdup("")
                : cluster_map_print_added(registrar->first, id, node->address);

        if (added == nullptr ||
            asprintf(ret_conf, "%s%s", registrar->conf, added) < 0) {
            *ret_conf = nullptr;
            rc = -ENOMEM;
        }
        free(added);
    }
    cluster_map_unref(map);
    return rc;
}

static int read_text(const char *path, char **ret_text, struct errmsg *msg)
{
    struct text_file file;
    int rc = text_file_read(path, &file);

    if (rc != 0) {
        errmsg_set(msg, "%s: cannot be read: %s", path, err_text(rc));
        return rc;
    }
    *ret_text = file.text;
    return 0;
}

/* A join does not wait for a majority of the hosts, since they may be unable to
 * start without it. The date of the token confirms this node's clock instead.
 */
static int check_token(struct registrar *registrar,
                       const struct join_token *token,
                       struct errmsg *msg)
{
    agreed_time_refresh(registrar->time);
    if (agreed_time_is_disputed(registrar->time)) {
        errmsg_set(msg, "the nodes' clocks differ: see gabion status");
        return -EAGAIN;
    }
    return join_token_check(token, registrar->authority,
                            clock_real_ns() / 1000000, msg);
}

/* The files that a joining node receives. */
struct credentials {
    char *conf; /* to be freed, as what follows */
    char *keys; /* or NULL: there are none */
    char *certificates;
    char address[RPC_TARGET_SIZE_MAX]; /* of the node */
};

/* `ret_token->node` is the node that the request chooses among those of the
 * token. The token is invalidated for it last, so that it stays usable after
 * any other error. The caller frees the credentials even after an error. */
static int join(struct registrar *registrar,
                const Gabion__JoinRequest *request,
                struct join_token *ret_token,
                struct credentials *credentials,
                struct errmsg *msg)
{
    struct role role = { .kind = ROLE_NODE };
    int rc;

    if (request->protocol != CLUSTER_PROTOCOL) {
        errmsg_set(msg,
                   "protocol version mismatch: this node uses version %u, the "
                   "caller version %" PRIu32 "; upgrade the older side",
                   CLUSTER_PROTOCOL, request->protocol);
        return -EPROTONOSUPPORT;
    }
    rc = join_token_parse(request->token, ret_token, msg);
    if (rc == 0) {
        rc = check_token(registrar, ret_token, msg);
    }
    if (rc == 0 && request->offset >= ret_token->n_nodes) {
        errmsg_set(msg, "the join token is for only %" PRIu32 " nodes",
                   ret_token->n_nodes);
        rc = -EACCES;
    }
    if (rc == 0) {
        ret_token->node += request->offset;
        rc = print_conf(registrar, ret_token->node, &credentials->conf,
                        credentials->address);
    }
    if (rc == -ENOENT) {
        errmsg_set(msg, "the cluster has no node %" PRIu32, ret_token->node);
    }
    if (rc == 0 && registrar->keys != nullptr) {
        rc = read_text(registrar->keys, &credentials->keys, msg);
    }
    if (rc == 0) {
        role.id = ret_token->node;
        rc = authority_sign_request(registrar->authority, request->certificate,
                                    &role, AUTHORITY_RENEWABLE_VALID_S,
                                    &credentials->certificates);
    }
    return rc == 0 ? use_token(registrar, ret_token, msg) : rc;
}

static void log_join(struct registrar *registrar,
                     const struct rpc_request *rpc,
                     uint32_t node,
                     int rc,
                     const struct errmsg *msg)
{
    char address[RPC_CALLER_ADDRESS_SIZE];
    struct rpc_caller caller;
    uint64_t n_more;

    (void)!rpc_request_caller(rpc, &caller); /* only the address is known */
    rpc_caller_address(&caller, address);
    if (rc == 0) {
        log_info("audit joined=node/%" PRIu32 " from=%s", node, address);
    } else if (log_limit_allow(&registrar->refusals, REFUSALS_PERIOD_MS,
                               &n_more) != 0) {
        log_warn("audit refused=join who=node/%" PRIu32
                 " from=%s reason=\"%s\" more=%" PRIu64,
                 node, address, msg->text[0] != '\0' ? msg->text : err_text(rc),
                 n_more);
    }
}

/* Blocks during the call to shard 0. Only a valid token gets that far. */
static void answer_join(struct registrar *registrar, struct rpc_request *rpc)
{
    const Gabion__JoinRequest *request =
        (const Gabion__JoinRequest *)rpc_request_message(rpc);
    struct join_token token = { 0 };
    struct errmsg msg = { "" };
    struct credentials credentials = { nullptr };
    Gabion__JoinReply reply;
    int rc = join(registrar, request, &token, &credentials, &msg);

    log_join(registrar, rpc, token.node, rc, &msg);
    gabion__join_reply__init(&reply);
    if (rc == 0) {
        reply.conf = credentials.conf;
        reply.keys =
            credentials.keys != nullptr ? credentials.keys : reply.keys;
        reply.certificates = credentials.certificates;
        reply.address = credentials.address;
        reply.cluster = registrar->first->id;
    } else {
        reply.error = -rc;
        reply.detail = msg.text;
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
    free(credentials.conf);
    if (credentials.keys != nullptr) {
        explicit_bzero(credentials.keys, strlen(credentials.keys));
    }
    free(credentials.keys);
    free(credentials.certificates);
}

struct join_job {
    struct pool_job job;
    struct registrar *registrar; /* borrowed */
    struct rpc_request *rpc;     /* owned */
};

static void run_join(struct pool_job *job)
{
    struct join_job *queued = CONTAINER_OF(job, struct join_job, job);

    answer_join(queued->registrar, queued->rpc);
    queued->registrar->n_joins--;
    free(queued);
}

/* The poller must stay free to answer probes. Otherwise the caller disconnects,
 * and its token is used up for nothing. */
static void serve_join(struct rpc_request *rpc, void *context)
{
    struct registrar *registrar = context;
    struct join_job *queued =
        registrar->n_joins < JOINS_MAX ? malloc(sizeof *queued) : nullptr;

    if (queued == nullptr) {
        char detail[] = "too many joins are in progress: try again";
        Gabion__JoinReply reply;

        gabion__join_reply__init(&reply);
        reply.error = EAGAIN;
        reply.detail = detail;
        rpc_reply(rpc, &reply.base, nullptr, 0, 0);
        return;
    }
    *queued = (struct join_job){ .job.run = run_join,
                                 .registrar = registrar,
                                 .rpc = rpc };
    registrar->n_joins++;
    thread_pool_submit(registrar->pool, &queued->job);
}

/* -------------------------------------------------------------------- renew */

/* A client's certificate is long-lived, because the client may be offline for
 * years. Errors: those of authority_sign_request(); -EACCES the caller is an
 * administrator, whose access could otherwise never expire */
static int renew(const struct registrar *registrar,
                 const struct role *role,
                 const char *request,
                 char **ret_certificates)
{
    return role->kind == ROLE_ADMIN
               ? -EACCES
               : authority_sign_request(registrar->authority, request, role,
                                        role->kind == ROLE_NODE
                                            ? AUTHORITY_RENEWABLE_VALID_S
                                            : AUTHORITY_VALID_S,
                                        ret_certificates);
}

/* Change the caller's role to that of another node on its host. A machine may
 * hold the identities of all its disks, and administrators may hold none.
 * Errors: -EACCES; -EAGAIN this node's map does not have that node yet */
static int assume_node(const struct registrar *registrar,
                       uint32_t id,
                       struct role *role)
{
    struct cluster_map *map = map_tracker_get(registrar->maps);
    const struct cluster_node *wanted = cluster_map_node(map, id);
    const struct cluster_node *caller =
        role->kind == ROLE_NODE ? cluster_map_node(map, (uint32_t)role->id)
                                : nullptr;
    int rc = -EACCES;

    if (caller != nullptr && wanted == nullptr) {
        rc = -EAGAIN;
    } else if (caller != nullptr && rpc_address_host_key(caller->address) ==
                                        rpc_address_host_key(wanted->address)) {
        log_info("audit issuing=node/%" PRIu32 " to=node/%" PRIu32, id,
                 caller->id);
        role->id = id;
        rc = 0;
    }
    cluster_map_unref(map);
    return rc;
}

/* A new disk is like a join: it may be needed to restore the majority.
 * Errors: -EAGAIN */
static int check_time(const struct registrar *registrar, bool is_new_disk)
{
    int64_t now_ns;

    return is_new_disk && !agreed_time_is_disputed(registrar->time)
               ? 0
               : agreed_time_get(registrar->time, &now_ns);
}

static void serve_renew(struct rpc_request *rpc, void *context)
{
    const Gabion__RenewRequest *request =
        (const Gabion__RenewRequest *)rpc_request_message(rpc);
    char *certificates = nullptr;
    Gabion__RenewReply reply;
    char name[ROLE_TEXT_SIZE];
    struct rpc_caller caller;
    int rc = rpc_request_caller(rpc, &caller);

    gabion__renew_reply__init(&reply);
    if (rc == 0) {
        rc = check_time(context, request->node != 0);
    }
    if (rc == 0 && request->node != 0) {
        rc = assume_node(context, request->node, &caller.role);
    }
    if (rc == 0) {
        rc = renew(context, &caller.role, request->certificate, &certificates);
    }
    if (rc == 0) {
        role_print(&caller.role, name);
        log_info("audit renewed=%s", name);
        reply.certificates = certificates;
    }
    reply.error = -rc;
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
    free(certificates);
}

/* --------------------------------------------------------------- life cycle */

int registrar_new(const struct registrar_config *config,
                  struct registrar **ret_registrar,
                  struct errmsg *msg)
{
    struct registrar *registrar = calloc(1, sizeof *registrar);
    int rc;

    if (registrar == nullptr) {
        return -ENOMEM;
    }
    registrar->identity = identity_ref(config->identity);
    registrar->first = cluster_map_ref(config->map);
    registrar->formation = config->formation;
    registrar->time = config->time;
    registrar->maps = config->maps;
    registrar->rpc = config->rpc;
    registrar->keys = config->keys != nullptr ? strdup(config->keys) : nullptr;
    rc = authority_load(config->authority, &registrar->authority, msg);
    if (rc == 0 &&
        !authority_is_in_bundle(registrar->authority,
                                identity_authorities(config->identity))) {
        errmsg_set(
            msg,
            "%s: the identity of this node was issued by another authority",
            config->authority);
        rc = -EINVAL;
    }
    if (rc == 0) {
        rc = read_text(config->conf, &registrar->conf, msg);
    }
    if (rc == 0) {
        rc = join_log_open(config->dir, &registrar->log, msg);
    }
    if (rc == 0) {
        rc = join_address(config->listen, &registrar->listen);
    }
    if (rc == 0) {
        rc = thread_pool_new_shared("join", 1, &registrar->pool);
    }
    if (rc != 0) {
        registrar_free(registrar);
        return rc;
    }
    *ret_registrar = registrar;
    return 0;
}

void registrar_free(struct registrar *registrar)
{
    if (registrar == nullptr) {
        return;
    }
    thread_pool_free(registrar->pool);
    rpc_server_free(registrar->server);
    join_log_close(registrar->log);
    authority_free(registrar->authority);
    identity_unref(registrar->identity);
    cluster_map_unref(registrar->first);
    free(registrar->listen);
    free(registrar->conf);
    free(registrar->keys);
    free(registrar);
}

void registrar_start(struct registrar *registrar)
{
    const struct rpc_guard unauthenticated = { .listen = registrar->listen,
                                               .identity =
                                                   registrar->identity };
    struct rpc_bindings bindings = { .n = 0 };
    struct errmsg msg = { "" };
    int rc;

    RPC_BIND_ALL(&bindings, RPCS_OF_JOIN_PORT, registrar);
    rc = rpc_server_new(&unauthenticated, bindings.items, bindings.n, 1,
                        &registrar->server, &msg);
    if (rc == 0) {
        rc = rpc_server_start(registrar->server);
    }
    if (rc != 0) {
        log_error("cannot listen for joining nodes address=%s error=\"%s\"",
                  registrar->listen,
                  msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
}

void registrar_stop(struct registrar *registrar)
{
    if (registrar != nullptr && registrar->server != nullptr) {
        __atomic_store_n(&registrar->is_stopping, true, __ATOMIC_RELAXED);
        rpc_server_stop(registrar->server, STOP_GRACE_MS);
    }
}

void registrar_identify(struct registrar *registrar, struct identity *identity)
{
    if (registrar != nullptr && registrar->server != nullptr) {
        rpc_server_set_identity(registrar->server, identity);
    }
}

void registrar_bind(struct registrar *registrar, struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_REGISTRAR, registrar);
}
