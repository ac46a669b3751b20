#include "ctl/util/host_alias.h"

#include <errno.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>

#include "common/rpc_address.h"

struct host {
    bool is_first; /* no earlier node has this spelling */
    bool is_local;
    struct addrinfo *addresses; /* owned; only with `is_first` */
};

static bool is_same_ip(const struct sockaddr *a, const struct sockaddr *b)
{
    size_t size = a->sa_family == AF_INET ? sizeof(struct sockaddr_in)
                                          : sizeof(struct sockaddr_in6);

    return b != nullptr && a->sa_family == b->sa_family &&
           memcmp(a, b, size) == 0;
}

static bool has_ip(const struct host *host, const struct sockaddr *ip)
{
    for (const struct addrinfo *at = host->addresses; at != nullptr;
         at = at->ai_next) {
        if (is_same_ip(at->ai_addr, ip)) {
            return true;
        }
    }
    return false;
}

/* Debian maps the machine's own name to 127.0.1.1, which no interface lists. */
static bool is_local(const struct host *host)
{
    const struct sockaddr_in own_name = {
        .sin_family = AF_INET, .sin_addr = { htonl(INADDR_LOOPBACK | 1u << 8) }
    };
    bool is = has_ip(host, (const void *)&own_name);
    struct ifaddrs *interfaces;

    if (getifaddrs(&interfaces) == 0) {
        for (const struct ifaddrs *at = interfaces; at != nullptr;
             at = at->ifa_next) {
            is = is || has_ip(host, at->ifa_addr);
        }
        freeifaddrs(interfaces);
    }
    return is;
}

static void resolve(const char *address, struct host *host)
{
    const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
    char name[RPC_TARGET_SIZE_MAX];

    rpc_address_host(address, name);
    name[strcspn(name, "]")] = '\0';
    if (getaddrinfo(name + (name[0] == '['), nullptr, &hints,
                    &host->addresses) == 0) {
        host->is_local = is_local(host);
    }
}

static bool is_same_host(const struct host *a, const struct host *b)
{
    bool is = a->is_local && b->is_local;

    for (const struct addrinfo *at = a->addresses; at != nullptr;
         at = at->ai_next) {
        is = is || has_ip(b, at->ai_addr);
    }
    return is;
}

static bool is_first_spelling(const struct cluster_node *nodes, size_t index)
{
    uint64_t key = rpc_address_host_key(nodes[index].address);

    for (size_t i = 0; i < index; i++) {
        if (rpc_address_host_key(nodes[i].address) == key) {
            return false;
        }
    }
    return true;
}

static int check_node(const struct cluster_node *nodes,
                      const struct host *hosts,
                      size_t index,
                      struct errmsg *msg)
{
    for (size_t i = 0; i < index; i++) {
        if (is_same_host(&hosts[i], &hosts[index]) &&
            (nodes[i].zone == 0 || nodes[index].zone == 0)) {
            errmsg_set(msg,
                       "%s and %s are on one host: spell it the same way in "
                       "both, or give both a zone",
                       nodes[i].address, nodes[index].address);
            return -EINVAL;
        }
    }
    return 0;
}

int host_alias_check(const struct cluster_node *nodes,
                     size_t first_new,
                     size_t n,
                     struct errmsg *msg)
{
    struct host *hosts = calloc(n, sizeof *hosts);
    bool adds_host = false;
    int rc = 0;

    if (hosts == nullptr) {
        errmsg_set(msg, "out of memory");
        return -ENOMEM;
    }
    for (size_t i = 0; i < n; i++) {
        hosts[i].is_first = is_first_spelling(nodes, i);
        adds_host |= i >= first_new && hosts[i].is_first;
    }
    for (size_t i = 0; adds_host && i < n && rc == 0; i++) {
        if (hosts[i].is_first) {
            resolve(nodes[i].address, &hosts[i]);
            rc = i >= first_new ? check_node(nodes, hosts, i, msg) : 0;
        }
    }
    for (size_t i = 0; i < n; i++) {
        if (hosts[i].addresses != nullptr) {
            freeaddrinfo(hosts[i].addresses);
        }
    }
    free(hosts);
    return rc;
}
