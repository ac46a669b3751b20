#include "gateway/protocol/proxy.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <string.h>
#include <strings.h>

#include "gateway/http/text.h"
#include "gateway/protocol/network.h"

static const char *const forwarding_headers[] = {
    "forwarded",         "via",       "x-forwarded-for", "x-forwarded-host",
    "x-forwarded-proto", "x-real-ip", nullptr,
};

/* An IPv4 client of an IPv6 socket gets its IPv4 address. */
static const char *print_address(struct arena *arena,
                                 int family,
                                 const void *address)
{
    char *text = arena_alloc(arena, INET6_ADDRSTRLEN);
    struct in6_addr v6;

    if (family == AF_INET6) {
        memcpy(&v6, address, sizeof v6);
        if (IN6_IS_ADDR_V4MAPPED(&v6)) {
            return inet_ntop(AF_INET, &v6.s6_addr[12], text, INET6_ADDRSTRLEN);
        }
    }
    return inet_ntop(family, address, text, INET6_ADDRSTRLEN);
}

static const char *peer_address(const struct s3_request *request)
{
    const struct sockaddr *peer = request->http->peer;
    struct sockaddr_in6 v6;
    struct sockaddr_in v4;

    if (peer->sa_family == AF_INET) {
        memcpy(&v4, peer, sizeof v4);
        return print_address(request->arena, AF_INET, &v4.sin_addr);
    }
    memcpy(&v6, peer, sizeof v6);
    return print_address(request->arena, AF_INET6, &v6.sin6_addr);
}

static bool is_listed(const char *const *proxies, const char *address)
{
    for (; proxies != nullptr && *proxies != nullptr; proxies++) {
        if (network_contains(*proxies, address)) {
            return true;
        }
    }
    return false;
}

static bool is_forwarded(const struct http_request *http)
{
    for (size_t i = 0; i < http->n_headers; i++) {
        if (text_is_among(http->headers[i].name, forwarding_headers)) {
            return true;
        }
    }
    return false;
}

/* Cut the last item off a list. `*list` is NULL once that was the only one. */
static char *take_last(struct arena *arena, char **list)
{
    char *comma = strrchr(*list, ',');
    char *item = text_trim(arena, comma != nullptr ? comma + 1 : *list, " \t");

    if (comma != nullptr) {
        *comma = '\0';
    } else {
        *list = nullptr;
    }
    return item;
}

/* Parse an address, which some proxies send as "V4:PORT" or "[V6]:PORT".
 * Returns NULL if it is invalid. */
static const char *parse_hop(struct arena *arena, char *text)
{
    struct network host;

    if (text[0] == '[') {
        text++;
        *strchrnul(text, ']') = '\0';
    } else if (strchr(text, ':') == strrchr(text, ':')) {
        *strchrnul(text, ':') = '\0';
    }
    return strchr(text, '/') == nullptr && network_parse(text, &host)
               ? print_address(arena, host.family, host.address)
               : nullptr;
}

static void follow_hops(struct s3_request *request,
                        const char *const *proxies,
                        char *hops)
{
    do {
        const char *address =
            parse_hop(request->arena, take_last(request->arena, &hops));

        if (address == nullptr) {
            request->is_address_unknown = true;
            return;
        }
        request->client_address = address;
    } while (hops != nullptr && is_listed(proxies, request->client_address));
}

void proxy_find_client(struct s3_request *request, const char *const *proxies)
{
    const struct http_request *http = request->http;
    const char *hops, *scheme;

    request->client_address = peer_address(request);
    request->is_secure = http->is_tls;
    request->is_address_unknown = is_forwarded(http);
    if (!request->is_address_unknown ||
        !is_listed(proxies, request->client_address)) {
        return;
    }
    hops = http_header(http, "x-forwarded-for");
    if (hops != nullptr) {
        request->is_address_unknown = false;
        follow_hops(request, proxies, arena_strdup(request->arena, hops));
    }
    scheme = http_header(http, "x-forwarded-proto");
    if (scheme != nullptr) {
        char *schemes = arena_strdup(request->arena, scheme);

        request->is_secure =
            strcasecmp(take_last(request->arena, &schemes), "https") == 0;
    }
}
