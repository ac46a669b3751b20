/* The address parsers of common/config.h. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/config.h"
#include "common/rpc_address.h"

/* Whether the text has a colon outside the brackets of an IPv6 address. */
static bool has_port(const char *text, size_t length)
{
    return memchr(text, ':', length) != nullptr && text[length - 1] != ']';
}

/* Copy the text, adding the port if it has none. NULL: out of memory. */
static char *with_port(const char *text, size_t length, uint16_t port)
{
    char *address;

    if (port == 0 || has_port(text, length)) {
        return strndup(text, length);
    }
    return asprintf(&address, "%.*s:%u", (int)length, text, port) >= 0
               ? address
               : nullptr;
}

static int refuse(const char *text,
                  size_t length,
                  const char *form,
                  struct errmsg *msg)
{
    const char *colon = memchr(text, ':', length);
    const char *last = memrchr(text, ':', length);
    const char *hint = "";

    if (colon != last && text[0] != '[') {
        hint = ", with an IPv6 address in brackets, as in [::1]:7700";
    } else if (has_port(text, length)) {
        hint = ", with a port from 1 to 65535";
    }
    errmsg_set(msg, "invalid address '%.*s': expected %s%s", (int)length, text,
               form, hint);
    return -EINVAL;
}

static int parse_address(const char *text,
                         size_t length,
                         char **ret_address,
                         struct errmsg *msg)
{
    char target[RPC_TARGET_SIZE_MAX];
    char *address;

    length = config_trim(&text, length);
    address = with_port(text, length, CONFIG_NODE_PORT);
    if (address == nullptr) {
        return -ENOMEM;
    }
    if (rpc_address_target(address, target) != 0) {
        free(address);
        return refuse(text, length, "HOST[:PORT]", msg);
    }
    *ret_address = address;
    return 0;
}

int config_parse_address(const char *text,
                         char **ret_address,
                         struct errmsg *msg)
{
    return parse_address(text, strlen(text), ret_address, msg);
}

int config_parse_addresses(const char *text,
                           char ***addresses,
                           size_t *n,
                           struct errmsg *msg)
{
    size_t n_left = config_trim(&text, SIZE_MAX);

    while (true) {
        size_t length = strcspn(text, ", \t");
        int rc = ARRAY_GROW(addresses, *n);

        length = length < n_left ? length : n_left;
        if (rc == 0) {
            rc = parse_address(text, length, &(*addresses)[*n], msg);
        }
        *n += rc == 0;
        if (rc != 0 || length == n_left) {
            return rc;
        }
        length += strspn(text + length, " \t");
        length += text[length] == ',';
        text += length;
        n_left = config_trim(&text, n_left - length);
    }
}

/* Remove the scheme and the final slash of an HTTP URL. Returns the new length.
 * An HTTPS URL stays invalid, because an address cannot turn on TLS. */
static size_t strip_url(const char **text, size_t length)
{
    static const char scheme[] = "http://";
    size_t n = strlen(scheme);

    if (length > n && strncasecmp(*text, scheme, n) == 0) {
        *text += n;
        return length - n - ((*text)[length - n - 1] == '/');
    }
    return length;
}

int config_parse_listen(const char *text,
                        uint16_t default_port,
                        char **ret_address,
                        struct errmsg *msg)
{
    size_t length = config_trim(&text, SIZE_MAX);
    const char *host = nullptr;
    char *address = nullptr;
    size_t skip = 0;

    length = strip_url(&text, length);
    if (length > 0 && strspn(text, "0123456789") >= length) {
        host = "127.0.0.1";
    } else if (strncmp(text, "*:", 2) == 0 || text[0] == ':') {
        host = "0.0.0.0";
        skip = text[0] == '*' ? 2 : 1;
    }
    if (host == nullptr) {
        address = with_port(text, length, default_port);
    } else if (asprintf(&address, "%s:%.*s", host, (int)(length - skip),
                        text + skip) < 0) {
        address = nullptr;
    }
    if (address == nullptr) {
        return -ENOMEM;
    }
    if (rpc_address_check_listen(address) != 0) {
        free(address);
        return refuse(text, length, "ADDRESS:PORT", msg);
    }
    *ret_address = address;
    return 0;
}
