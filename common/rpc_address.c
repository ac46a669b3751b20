#include "common/rpc_address.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/mix64.h"

enum host_type {
    HOST_IPV4,
    HOST_IPV6,
    HOST_NAME
};

/* "host:port", taken apart. */
struct address {
    enum host_type type;
    char host[256]; /* without brackets */
    char port[6];   /* digits, 0..65535 */
};

static int parse_port(const char *text, char *port)
{
    size_t n = strlen(text);

    if (n == 0 || n > 5 || strspn(text, "0123456789") != n ||
        strtoul(text, nullptr, 10) > UINT16_MAX) {
        return -EINVAL;
    }
    memcpy(port, text, n + 1);
    return 0;
}

static bool is_name(const char *host)
{
    for (const char *p = host; *p != '\0'; p++) {
        if (!isalnum((unsigned char)*p) && strchr("-._", *p) == nullptr) {
            return false;
        }
    }
    return *host != '\0' && *host != '-' && *host != '.';
}

static int parse(const char *text, struct address *ret_address)
{
    const char *colon = strrchr(text, ':');
    struct address address = { 0 };
    struct in6_addr ip;
    size_t n;

    if (colon == nullptr || parse_port(colon + 1, address.port) != 0) {
        return -EINVAL;
    }
    n = (size_t)(colon - text);
    if (n >= 2 && text[0] == '[' && text[n - 1] == ']') {
        address.type = HOST_IPV6;
        text++;
        n -= 2;
    }
    if (n >= sizeof address.host) {
        return -EINVAL;
    }
    memcpy(address.host, text, n);
    if (address.type == HOST_IPV6) {
        if (inet_pton(AF_INET6, address.host, &ip) != 1) {
            return -EINVAL;
        }
    } else if (inet_pton(AF_INET, address.host, &ip) == 1) {
        address.type = HOST_IPV4;
    } else if (is_name(address.host)) {
        address.type = HOST_NAME;
    } else {
        return -EINVAL;
    }
    *ret_address = address;
    return 0;
}

static int unix_target(const char *path, char *target)
{
    struct sockaddr_un addr;

    if (path[0] != '/' || strlen(path) >= sizeof addr.sun_path) {
        return -EINVAL;
    }
    (void)snprintf(target, RPC_TARGET_SIZE_MAX, "unix:%s", path);
    return 0;
}

int rpc_address_target(const char *text, char *target)
{
    static const char *const formats[] = { [HOST_IPV4] = "ipv4:%s:%s",
                                           [HOST_IPV6] = "ipv6:[%s]:%s",
                                           [HOST_NAME] = "dns:%s:%s" };
    struct address address;
    int rc;

    if (strncmp(text, "unix:", 5) == 0) {
        return unix_target(text + 5, target);
    }
    rc = parse(text, &address);
    if (rc != 0) {
        return rc;
    }
    if (strspn(address.port, "0") == strlen(address.port)) {
        return -EINVAL;
    }
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    (void)snprintf(target, RPC_TARGET_SIZE_MAX, formats[address.type],
                   address.host, address.port);
#pragma GCC diagnostic pop
    return 0;
}

bool rpc_address_is_loopback(const char *text)
{
    struct address address;
    struct in6_addr ip6;
    struct in_addr ip4;

    if (strncmp(text, "unix:", 5) == 0) {
        return true;
    }
    if (parse(text, &address) != 0) {
        return false;
    }
    switch (address.type) {
    case HOST_IPV4:
        return inet_pton(AF_INET, address.host, &ip4) == 1 &&
               ntohl(ip4.s_addr) >> 24 == IN_LOOPBACKNET;
    case HOST_IPV6:
        return inet_pton(AF_INET6, address.host, &ip6) == 1 &&
               IN6_IS_ADDR_LOOPBACK(&ip6);
    default:
        return strcasecmp(address.host, "localhost") == 0;
    }
}

/* Rewrite the host so that all spellings of one host are equal. */
static void normalize(struct address *address)
{
    size_t n = strlen(address->host);
    struct in6_addr ip;

    if (address->type == HOST_IPV6 &&
        inet_pton(AF_INET6, address->host, &ip) == 1) {
        (void)inet_ntop(AF_INET6, &ip, address->host, sizeof address->host);
        return;
    }
    if (n > 0 && address->host[n - 1] == '.') {
        address->host[n - 1] = '\0';
    }
    for (char *c = address->host; *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
}

uint64_t rpc_address_host_key(const char *text)
{
    struct address address;
    uint64_t key = 0;

    if (parse(text, &address) != 0) {
        return 0;
    }
    normalize(&address);
    for (const char *c = address.host; *c != '\0'; c++) {
        key = mix64(key + (unsigned char)*c);
    }
    return key;
}

void rpc_address_host(const char *text, char ret_host[RPC_TARGET_SIZE_MAX])
{
    const char *colon = strrchr(text, ':');
    size_t length = colon != nullptr ? (size_t)(colon - text) : strlen(text);

    (void)snprintf(ret_host, RPC_TARGET_SIZE_MAX, "%.*s", (int)length, text);
}

uint16_t rpc_address_port(const char *text)
{
    struct address address;

    return parse(text, &address) == 0
               ? (uint16_t)strtoul(address.port, nullptr, 10)
               : 0;
}

int rpc_address_check_listen(const char *text)
{
    struct address address;

    return parse(text, &address);
}

/* Bind with SO_REUSEADDR, as gRPC does, so that only a live listener
 * conflicts. */
static int try_bind(const struct addrinfo *info)
{
    int fd = socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int one = 1;
    int rc = 0;

    if (fd < 0) {
        return -errno;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    if (bind(fd, info->ai_addr, info->ai_addrlen) != 0 || listen(fd, 1) != 0) {
        rc = -errno;
    }
    (void)close(fd);
    return rc;
}

/* Resolve a listen address. On success the caller frees `*ret_infos`. */
static int look_up(const char *text,
                   struct addrinfo **ret_infos,
                   struct errmsg *msg)
{
    struct addrinfo hints = { .ai_flags = AI_PASSIVE | AI_NUMERICSERV,
                              .ai_socktype = SOCK_STREAM };
    struct address address;
    int rc = parse(text, &address);

    if (rc != 0) {
        errmsg_set(msg,
                   "cannot listen on %s: invalid address, expected host:port",
                   text);
        return rc;
    }
    rc = getaddrinfo(address.host, address.port, &hints, ret_infos);
    if (rc != 0) {
        errmsg_set(msg, "cannot listen on %s: %s", text, gai_strerror(rc));
        return -EADDRNOTAVAIL;
    }
    return 0;
}

/* Whether the normalized name denotes the loopback interface on every machine:
 * "localhost" and its subdomains (RFC 6761), and the usual aliases. */
static bool is_loopback_name(const char *name)
{
    static const char *const aliases[] = {
        "localhost.localdomain",
        "localhost4",
        "localhost4.localdomain4",
        "localhost6",
        "ip6-localhost",
        "localhost6.localdomain6",
        "ip6-loopback",
    };
    const char *dot = strrchr(name, '.');

    for (size_t i = 0; i < sizeof aliases / sizeof *aliases; i++) {
        if (strcmp(name, aliases[i]) == 0) {
            return true;
        }
    }
    return strcmp(dot != nullptr ? dot + 1 : name, "localhost") == 0;
}

bool rpc_address_is_loopback_socket(const struct sockaddr *address)
{
    struct sockaddr_in6 ip6;
    struct sockaddr_in ip4;

    if (address->sa_family == AF_INET6) {
        memcpy(&ip6, address, sizeof ip6);
        if (!IN6_IS_ADDR_V4MAPPED(&ip6.sin6_addr)) {
            return IN6_IS_ADDR_LOOPBACK(&ip6.sin6_addr);
        }
        return ip6.sin6_addr.s6_addr[12] == IN_LOOPBACKNET;
    }
    memcpy(&ip4, address, sizeof ip4);
    return address->sa_family == AF_INET &&
           ntohl(ip4.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
}

const char *rpc_address_reachable(const char *text,
                                  char buffer[RPC_TARGET_SIZE_MAX])
{
    struct addrinfo *infos = nullptr;
    struct errmsg msg = { "" };
    struct address address;
    bool is_loopback = false;

    if (parse(text, &address) != 0 || address.type != HOST_NAME) {
        return text;
    }
    normalize(&address);
    if (is_loopback_name(address.host) || look_up(text, &infos, &msg) != 0) {
        return text;
    }
    for (struct addrinfo *info = infos; info != nullptr; info = info->ai_next) {
        is_loopback =
            is_loopback || rpc_address_is_loopback_socket(info->ai_addr);
    }
    freeaddrinfo(infos);
    if (!is_loopback) {
        return text;
    }
    /* gRPC binds IPv4 and IPv6 for either wildcard address. */
    (void)snprintf(buffer, RPC_TARGET_SIZE_MAX, "0.0.0.0:%s", address.port);
    return buffer;
}

int rpc_address_resolve(const char *text,
                        struct sockaddr_storage *ret_socket,
                        struct errmsg *msg)
{
    struct addrinfo *infos = nullptr;
    int rc = look_up(text, &infos, msg);

    if (rc == 0) {
        memset(ret_socket, 0, sizeof *ret_socket);
        memcpy(ret_socket, infos->ai_addr, infos->ai_addrlen);
        freeaddrinfo(infos);
    }
    return rc;
}

int rpc_address_diagnose(const char *text, struct errmsg *msg)
{
    struct addrinfo *infos = nullptr;
    int rc = look_up(text, &infos, msg);

    if (rc != 0) {
        return rc;
    }
    for (struct addrinfo *info = infos; info != nullptr && rc == 0;
         info = info->ai_next) {
        rc = try_bind(info);
    }
    freeaddrinfo(infos);
    if (rc == -EADDRINUSE) {
        errmsg_set(msg,
                   "cannot listen on %s: the port is in use by another program",
                   text);
    } else if (rc != 0) {
        errmsg_set(msg, "cannot listen on %s: %s", text, err_text(rc));
    } else {
        errmsg_set(msg, "cannot listen on %s", text);
        rc = -EIO;
    }
    return rc;
}
