#include "ctl/util/node_name.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "common/config.h"
#include "common/rpc_address.h"

/* Whether the word is a range such as "5-8" that contains the id. */
static bool is_in_range(const char *word, uint32_t id)
{
    const char *dash = strchr(word, '-');
    uint64_t first;
    uint64_t last;
    char text[8];

    if (dash == nullptr || dash - word >= (int)sizeof text) {
        return false;
    }
    (void)snprintf(text, sizeof text, "%.*s", (int)(dash - word), word);
    return config_parse_uint(text, 1, id, &first) == 0 &&
           config_parse_uint(dash + 1, id, UINT16_MAX, &last) == 0;
}

static bool is_bare_ipv6(const char *word)
{
    return word[0] != '[' && word[strcspn(word, ":")] == ':';
}

/* Whether the word is the node's id, its address or its host. */
static bool names_node(const char *word, const struct cluster_node *node)
{
    char address[RPC_TARGET_SIZE_MAX];
    uint64_t id;

    if (config_parse_uint(word, 0, UINT64_MAX, &id) == 0) {
        return id == node->id;
    }
    (void)snprintf(address, sizeof address,
                   is_bare_ipv6(word) ? "[%s]:1" : "%s:1", word);
    return is_in_range(word, node->id) ||
           strcasecmp(word, node->address) == 0 ||
           rpc_address_host_key(address) == rpc_address_host_key(node->address);
}

int node_name_mark(const struct cluster_map *map,
                   const char *word,
                   bool *is_named,
                   struct errmsg *msg)
{
    int rc = -ENOENT;

    for (size_t i = 0; i < map->n_nodes; i++) {
        if (names_node(word, &map->nodes[i])) {
            is_named[i] = true;
            rc = 0;
        }
    }
    if (rc != 0) {
        errmsg_set(msg,
                   "the cluster has no node or host '%s': see gabion node list",
                   word);
    }
    return rc;
}
