#include "ctl/node/join.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/node_files.h"
#include "cluster/calls/cluster_client.h"
#include "cluster/calls/join_address.h"
#include "common/clock.h"
#include "common/crypto/key_file.h"
#include "common/thread/backoff.h"
#include "common/tls/authority.h"
#include "common/tls/identity.h"
#include "common/tls/key_request.h"
#include "common/tls/trust_bootstrap.h"
#include "proto/stubs.pb-c.h"

/* The cluster may have to elect a leader first. */
constexpr int CALL_MS = 20000;
constexpr int PAUSE_MS = 200;

int join_make_token(const char *authority,
                    uint32_t node,
                    uint32_t n_nodes,
                    uint32_t valid_s,
                    char text[JOIN_TOKEN_SIZE],
                    struct errmsg *msg)
{
    struct authority *loaded = nullptr;
    int rc = authority_load(authority, &loaded, msg);

    if (rc == 0) {
        rc = join_token_issue(loaded, node, n_nodes, clock_real_ns() / 1000000,
                              valid_s, text);
    }
    authority_free(loaded);
    return rc;
}

void join_print_command(const char *token,
                        const char *address,
                        uint32_t n_nodes,
                        bool has_data,
                        const char *metadata,
                        FILE *file)
{
    (void)fprintf(file, "    gabion node join %s %s", token, address);
    for (uint32_t i = 1; i <= n_nodes && has_data; i++) {
        (void)fprintf(file, "%sDIR%" PRIu32, i == 1 ? " --data " : ",", i);
    }
    if (metadata != nullptr) {
        (void)fprintf(file, " --metadata %s", metadata);
    }
    (void)fputc('\n', file);
}

/* ----------------------------------------------------------------- request */

/* The join of one node. */
struct attempt {
    const char *text;        /* borrowed: the token */
    struct join_token token; /* parsed */
    uint32_t offset;         /* of the node among those of the token */
    struct key_request *key; /* owned */
};

/* The host has just completed a handshake, but a connection attempt of gRPC may
 * take only a second, which a busy machine can exceed. */
static int call_until_connected(struct rpc_client *rpc,
                                struct rpc_peer *peer,
                                struct rpc_call *call)
{
    struct backoff backoff =
        backoff_until(call->deadline_ms - PAUSE_MS, PAUSE_MS);
    int rc = rpc_call_sync(rpc, peer, call);

    while (rc == -EHOSTUNREACH && backoff_wait(&backoff) == 0) {
        rpc_call_clear(call);
        rc = rpc_call_sync(rpc, peer, call);
    }
    return rc;
}

/* Send the join request. `rpc` trusts the cluster's authority. The caller frees
 * `*ret_reply`. Errors: those of the call and of the reply */
static int send_request(struct rpc_client *rpc,
                        const char *address,
                        const struct attempt *attempt,
                        Gabion__JoinReply **ret_reply,
                        struct errmsg *msg)
{
    Gabion__JoinRequest request =
        JOIN_REQUEST(.protocol = CLUSTER_PROTOCOL,
                     .token = stub_text(attempt->text),
                     .offset = attempt->offset,
                     .certificate = stub_text(key_request_text(attempt->key)));
    struct rpc_call call = { RPC_CALL(rpc_cluster_join, &request),
                             .lane = RPC_CONTROL,
                             .deadline_ms = clock_mono_ms() + CALL_MS };
    struct rpc_peer *peer;
    Gabion__JoinReply *reply;
    int rc = rpc_client_peer(rpc, address, &peer);

    if (rc != 0) {
        return rc;
    }
    rc = call_until_connected(rpc, peer, &call);
    if (rc != 0) {
        errmsg_set(msg, "%s is unreachable: %s", address, err_text(rc));
        rpc_call_clear(&call);
        return rc == -ENOMEM ? rc : -EHOSTUNREACH;
    }
    reply = (Gabion__JoinReply *)rpc_call_take_reply(&call);
    rpc_call_clear(&call);
    if (reply->error != 0) {
        rc = reply->error > 0 && reply->error < 4096 ? -reply->error : -EPROTO;
        errmsg_set(msg, "%s refused the join: %s", address,
                   reply->detail[0] != '\0' ? reply->detail : err_text(rc));
        gabion__join_reply__free_unpacked(reply, nullptr);
        return rc;
    }
    *ret_reply = reply;
    return 0;
}

/* Verify the host's authority against the token, then send the request. */
static int join_host(const char *host,
                     const struct attempt *attempt,
                     Gabion__JoinReply **ret_reply,
                     struct errmsg *msg)
{
    struct identity *anonymous = nullptr;
    struct rpc_client *rpc = nullptr;
    char *address = nullptr;
    int rc = join_address(host, &address);

    if (rc == 0) {
        rc = trust_bootstrap(address, attempt->token.fingerprint, &anonymous,
                             msg);
    }
    if (rc == 0) {
        rc = rpc_client_new(true, &rpc);
    }
    if (rc == 0) {
        rc = rpc_client_set_identity(rpc, anonymous);
    }
    if (rc == 0) {
        rc = send_request(rpc, address, attempt, ret_reply, msg);
    }
    rpc_client_free(rpc);
    identity_unref(anonymous);
    free(address);
    return rc;
}

/* -------------------------------------------------------------------- write */

/* Write cluster.conf, or add the node to the one that other nodes use. */
static int put_cluster_conf(const char *dir,
                            uint32_t node,
                            const Gabion__JoinReply *reply,
                            struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    struct cluster_map *map = nullptr;
    int rc = node_files_path(dir, "cluster.conf", path, msg);

    if (rc != 0) {
        return rc;
    }
    if (access(path, F_OK) == 0) {
        rc = cluster_map_load(path, &map, msg);
        if (rc == 0 && map->id != reply->cluster) {
            errmsg_set(msg,
                       "%s belongs to another cluster: move it away or give "
                       "--dir, and create a new token",
                       path);
            rc = -EEXIST;
        }
        if (rc != 0 || cluster_map_node(map, node) != nullptr) {
            cluster_map_unref(map);
            return rc;
        }
        cluster_map_unref(map);
        if (reply->address[0] != '\0') {
            return node_files_add_node(dir, node, reply->address, msg);
        }
    }
    return node_files_put(path, reply->conf, msg);
}

/* Write the cluster's encryption keys, if it has any. Existing keys are never
 * overwritten, because they may be the only copy. */
static int put_keys(const char *dir,
                    const Gabion__JoinReply *reply,
                    struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    int rc = node_files_path(dir, NODE_FILES_KEYS, path, msg);

    if (rc != 0 || reply->keys[0] == '\0') {
        return rc;
    }
    rc = key_file_save(path, reply->keys, msg);
    if (rc == -EEXIST) {
        errmsg_set(
            msg,
            "%s has keys that the cluster does not have, and may be the "
            "only copy: move it away or give --dir, and create a new token",
            path);
    }
    return rc == 0 ? node_files_chown(path, msg) : rc;
}

static int put_files(const struct host_setup *setup,
                     const struct attempt *attempt,
                     const Gabion__JoinReply *reply,
                     struct errmsg *msg)
{
    uint32_t node = attempt->token.node + attempt->offset;
    int rc = put_cluster_conf(setup->dir, node, reply, msg);

    if (rc == 0) {
        rc = put_keys(setup->dir, reply, msg);
    }
    if (rc == 0) {
        rc = node_files_put_identity(setup->dir, node, attempt->key,
                                     reply->certificates, msg);
    }
    return rc == 0
               ? host_setup_put_node(setup, node, attempt->offset, false, msg)
               : rc;
}

/* -------------------------------------------------------------------- join */

/* Check what can fail locally, before the token is used up. */
static int check(struct attempt *attempt,
                 const struct host_setup *setup,
                 struct errmsg *msg)
{
    int rc = join_token_parse(attempt->text, &attempt->token, msg);

    if (rc == 0 && access(setup->dir, W_OK) != 0) {
        rc = -errno;
        errmsg_set(msg, "cannot write to %s: %s", setup->dir, err_text(rc));
    }
    return rc == 0 ? host_setup_check(setup, attempt->token.node,
                                      attempt->token.n_nodes, msg)
                   : rc;
}

/* Whether this machine has the identity of the attempt's node. */
static bool has_identity(const char *dir, const struct attempt *attempt)
{
    char path[NODE_FILES_PATH_SIZE];

    return node_files_identity(dir, attempt->token.node + attempt->offset, path,
                               nullptr) == 0 &&
           access(path, F_OK) == 0;
}

/* Whether the attempt's node was set up here after the token was created. An
 * older identity is one that the token was meant to renew. */
static bool has_joined(const char *dir, const struct attempt *attempt)
{
    uint32_t node = attempt->token.node + attempt->offset;
    char path[NODE_FILES_PATH_SIZE];
    struct node_files_list list = { 0 };
    struct errmsg ignored;
    struct stat identity;
    bool has_conf = false;

    if (node_files_list(dir, &list, &ignored) == 0) {
        for (size_t i = 0; i < list.n; i++) {
            has_conf |= list.confs[i].id == node;
        }
    }
    node_files_list_clear(&list);
    return has_conf && node_files_identity(dir, node, path, nullptr) == 0 &&
           stat(path, &identity) == 0 &&
           identity.st_mtime + 1 >= (time_t)(attempt->token.made_ms / 1000);
}

static int join_node(struct attempt *attempt,
                     char *const *hosts,
                     size_t n_hosts,
                     const struct host_setup *setup,
                     struct errmsg *msg)
{
    Gabion__JoinReply *reply = nullptr;
    int rc = key_request_new(&attempt->key);

    if (rc != 0) {
        return rc;
    }
    rc = -EHOSTUNREACH;
    for (size_t i = 0; i < n_hosts && rc == -EHOSTUNREACH; i++) {
        rc = join_host(hosts[i], attempt, &reply, msg);
    }
    if (reply != nullptr) {
        rc = put_files(setup, attempt, reply, msg);
        explicit_bzero(reply->keys, strlen(reply->keys));
        gabion__join_reply__free_unpacked(reply, nullptr);
    } else if (rc == -EEXIST && attempt->offset + 1 < attempt->token.n_nodes &&
               has_identity(setup->dir, attempt)) {
        rc = 0; /* an earlier run has failed at a later node */
    } else if (rc == -EEXIST && has_joined(setup->dir, attempt)) {
        errmsg_set(msg,
                   "the join token has been used, and this machine has already "
                   "joined: 'gabion status' shows whether its nodes are up");
    }
    key_request_free(attempt->key);
    return rc;
}

int join_cluster(const char *text,
                 char *const *hosts,
                 size_t n_hosts,
                 const struct host_setup *setup,
                 struct errmsg *msg)
{
    struct attempt attempt = { .text = text };
    struct host_setup joined = *setup;
    int rc = check(&attempt, setup, msg);

    for (; rc == 0 && attempt.offset < attempt.token.n_nodes;
         attempt.offset++) {
        /* The last node decides: an earlier run may have set up the others. */
        joined.is_renewal = has_identity(setup->dir, &attempt);
        rc = join_node(&attempt, hosts, n_hosts, setup, msg);
    }
    return rc == 0 ? host_setup_join(&joined, attempt.token.node,
                                     attempt.token.n_nodes, msg)
                   : rc;
}
