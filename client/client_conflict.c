/* Creates the files that keep refused data: see client/file/file_conflict.c. */
#include <stdlib.h>
#include <sys/stat.h>

#include "common/container.h"
#include "proto/ino.h"
#include "proto/wire.h"

#include "client/client.h"
#include "client/meta/session_conflict.h"

/* Only the owner gets access, because the original may have had an ACL. */
static int create(struct client *client,
                  const struct file_origin *origin,
                  uint64_t ino)
{
    Gabion__Create body = GABION__CREATE__INIT;
    int rc = session_conflict_name(wire_text(origin->name), ino, &body.name);

    if (rc != 0) {
        return rc;
    }
    body.parent = origin->parent;
    body.ino = ino;
    body.mode = S_IFREG | 0600;
    body.uid = origin->uid;
    body.gid = origin->gid;
    body.exclusive = true;
    rc = session_submit_for_conflict(client->session, body.parent,
                                     session_op(&body.base));
    free(body.name.data);
    leases_invalidate(client->leases, body.parent, ino);
    name_cache_discard(client->names, body.parent);
    inode_recall(client->inodes, body.parent);
    return rc;
}

static int set_policy(struct client *client, uint64_t ino, uint32_t policy)
{
    Gabion__SetAttr body = GABION__SET_ATTR__INIT;

    body.ino = ino;
    body.valid = SET_ATTR_POLICY;
    body.policy = policy;
    return session_submit_for_conflict(client->session, ino,
                                       session_op(&body.base));
}

int client_create_conflict(struct file_meta *meta,
                           const struct file_origin *origin,
                           uint64_t *ret_ino)
{
    struct client *client = CONTAINER_OF(meta, struct client, file_meta.base);
    int rc =
        session_new_ino(client->session, ino_slot(origin->parent), ret_ino);

    if (rc != 0) {
        return rc;
    }
    *ret_ino = ino_in_realm(*ret_ino, ino_realm(origin->parent));
    rc = create(client, origin, *ret_ino);
    return rc == 0 && origin->policy != 0
               ? set_policy(client, *ret_ino, origin->policy)
               : rc;
}
