#include "storaged/access/authorize_usage.h"

#include <errno.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/session_number.h"
#include "cluster/usage/quota.h"

static bool is_inside(const struct authorizer *authorizer, uint64_t ino)
{
    uint32_t own = ino_realm(authorizer->confines->root);

    return authorizer->confines->path[0] == '\0' ||
           (own != 0 &&
            cluster_map_is_within(authorizer->map, ino_realm(ino), own));
}

/* A quota above the client's directory applies to the client too. */
static bool is_inside_or_around(const struct authorizer *authorizer,
                                uint64_t ino)
{
    return is_inside(authorizer, ino) || ino_realm(ino) == 0 ||
           cluster_map_is_within(authorizer->map,
                                 ino_realm(authorizer->confines->root),
                                 ino_realm(ino));
}

static int require(bool is_allowed, struct errmsg *why)
{
    if (!is_allowed) {
        errmsg_set(why, "the usage or allowance is not this client's");
    }
    return is_allowed ? 0 : -EACCES;
}

int authorize_ancestors(const struct authorizer *authorizer,
                        const Gabion__AncestorsRequest *request,
                        struct errmsg *why)
{
    return require(is_inside_or_around(authorizer, request->ino), why);
}

int authorize_usage(const struct authorizer *authorizer,
                    const Gabion__UsageRequest *request,
                    struct errmsg *why)
{
    bool is_allowed =
        !request->audits &&
        (request->parent == 0 || is_inside(authorizer, request->parent));

    for (size_t i = 0; is_allowed && i < request->n_directory; i++) {
        is_allowed = is_inside(authorizer, request->directory[i]);
    }
    return require(is_allowed, why);
}

static bool is_inquiry(const Gabion__AllowanceClaim *claim)
{
    return !claim->wants_more &&
           (claim->needed_bytes | claim->needed_files | claim->unsaved_bytes |
            claim->unsaved_files | claim->saved_bytes | claim->saved_files |
            claim->nameless_bytes | claim->nameless_files |
            claim->unlinked_bytes | claim->unlinked_files) == 0;
}

int authorize_allowance(const struct authorizer *authorizer,
                        const Gabion__AllowanceRequest *request,
                        struct errmsg *why)
{
    bool is_allowed =
        session_number_client(request->session) == authorizer->confines->number;

    for (size_t i = 0; is_allowed && i < request->n_claim; i++) {
        const Gabion__AllowanceClaim *claim = request->claim[i];

        is_allowed = (!quota_key_is_directory(claim->key) ||
                      is_inside_or_around(authorizer, claim->key)) &&
                     (!authorizer->confines->is_read_only || is_inquiry(claim));
    }
    return require(is_allowed, why);
}
