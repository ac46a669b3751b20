#include "ctl/join.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/crypto/key_file.h"
#include "common/tls/authority.h"
#include "common/tls/identity.h"
#include "common/tls/key_request.h"
#include "common/tls/trust_bootstrap.h"
#include "ctl/node_files.h"
#include "proto/cluster_client.h"
#include "proto/join_address.h"

/* The cluster may have to elect a leader first. */
#define CALL_MS 20000

int join_make_token(const char *authority,
                    uint32_t node,
                    uint32_t valid_s,
                    char text[JOIN_TOKEN_SIZE],
                    struct errmsg *msg)
{
    struct authority *loaded = NULL;
    int rc = authority_load(authority, &loaded, msg);

    if (rc == 0) {
        rc = join_token_issue(loaded, node, clock_real_ns() / 1000000, valid_s,
                              text);
    }
    authority_free(loaded);
    return rc;
}

/* ----------------------------------------------------------------- request */

/* Send the join request. `rpc` trusts the cluster's authority. The caller frees
 * `*ret_reply`. Errors: those of the call and of the reply */
static int send_request(struct rpc_client *rpc,
                        const char *address,
                        const char *token,
                        const struct key_request *key,
                        Gabion__JoinReply **ret_reply,
                        struct errmsg *msg)
{
    Gabion__JoinRequest request;
    struct rpc_call call = { .method = "/gabion.Cluster/Join",
                             .lane = RPC_CONTROL,
                             .request = &request.base,
                             .reply_type = &gabion__join_reply__descriptor,
                             .deadline_ms = clock_mono_ms() + CALL_MS };
    struct rpc_peer *peer;
    Gabion__JoinReply *reply;
    int rc = rpc_client_peer(rpc, address, &peer);

    if (rc != 0) {
        return rc;
    }
    gabion__join_request__init(&request);
    request.protocol = CLUSTER_PROTOCOL;
    request.token = strdup(token);
    request.certificate = strdup(key_request_text(key));
    rc = request.token != NULL && request.certificate != NULL
             ? rpc_call_sync(rpc, peer, &call)
             : -ENOMEM;
    free(request.token);
    free(request.certificate);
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
        gabion__join_reply__free_unpacked(reply, NULL);
        return rc;
    }
    *ret_reply = reply;
    return 0;
}

/* Verify the host's authority against the token, then send the request. */
static int join_host(const char *host,
                     const struct join_token *token,
                     const char *text,
                     const struct key_request *key,
                     Gabion__JoinReply **ret_reply,
                     struct errmsg *msg)
{
    struct identity *anonymous = NULL;
    struct rpc_client *rpc = NULL;
    char *address = NULL;
    int rc = join_address(host, &address);

    if (rc == 0) {
        rc = trust_bootstrap(address, token->fingerprint, &anonymous, msg);
    }
    if (rc == 0) {
        rc = rpc_client_new(true, &rpc);
    }
    if (rc == 0) {
        rc = rpc_client_set_identity(rpc, anonymous);
    }
    if (rc == 0) {
        rc = send_request(rpc, address, text, key, ret_reply, msg);
    }
    rpc_client_free(rpc);
    identity_unref(anonymous);
    free(address);
    return rc;
}

/* -------------------------------------------------------------------- write */

/* Write cluster.conf, unless there is one that has the node. */
static int put_cluster_conf(const char *dir,
                            uint32_t node,
                            const Gabion__JoinReply *reply,
                            struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    struct cluster_map *map = NULL;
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
        if (rc != 0 || cluster_map_node(map, node) != NULL) {
            cluster_map_unref(map);
            return rc;
        }
        cluster_map_unref(map);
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

static int put_files(const char *dir,
                     uint32_t node,
                     const struct key_request *key,
                     const Gabion__JoinReply *reply,
                     struct errmsg *msg)
{
    char path[NODE_FILES_PATH_SIZE];
    char name[32];
    int rc = put_cluster_conf(dir, node, reply, msg);

    (void)snprintf(name, sizeof name, "node-%" PRIu32 ".pem", node);
    if (rc == 0) {
        rc = put_keys(dir, reply, msg);
    }
    if (rc == 0) {
        rc = node_files_path(dir, name, path, msg);
    }
    if (rc == 0) {
        rc = key_request_save(key, reply->certificates, path, msg);
    }
    if (rc == 0) {
        rc = node_files_chown(path, msg);
    }
    return rc == 0 ? node_files_put_conf(dir, node, false, msg) : rc;
}

/* -------------------------------------------------------------------- join */

/* Check what can fail locally, before the token is used up. */
static int check(const char *text,
                 const char *dir,
                 struct join_token *ret_token,
                 struct errmsg *msg)
{
    int rc = join_token_parse(text, ret_token, msg);

    if (rc == 0 && access(dir, W_OK) != 0) {
        rc = -errno;
        errmsg_set(msg, "cannot write to %s: %s", dir, err_text(rc));
    }
    return rc;
}

int join_cluster(const char *text,
                 char *const *hosts,
                 size_t n_hosts,
                 const char *dir,
                 FILE *file,
                 struct errmsg *msg)
{
    Gabion__JoinReply *reply = NULL;
    struct key_request *key = NULL;
    struct join_token token;
    int rc = check(text, dir, &token, msg);

    if (rc == 0) {
        rc = key_request_new(&key);
    }
    if (rc != 0) {
        return rc;
    }
    rc = -EHOSTUNREACH;
    for (size_t i = 0; i < n_hosts && rc == -EHOSTUNREACH; i++) {
        rc = join_host(hosts[i], &token, text, key, &reply, msg);
    }
    if (reply != NULL) {
        rc = put_files(dir, token.node, key, reply, msg);
        explicit_bzero(reply->keys, strlen(reply->keys));
        gabion__join_reply__free_unpacked(reply, NULL);
    }
    key_request_free(key);
    if (rc == 0) {
        (void)fprintf(file,
                      "This machine is now node %" PRIu32
                      ", with its files in %s. Start it:\n"
                      "\n"
                      "    systemctl enable --now gabion-storaged@%" PRIu32
                      "\n",
                      token.node, dir, token.node);
    }
    return rc;
}
