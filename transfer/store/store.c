#include <errno.h>
#include <limits.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/array.h"

#include "transfer/store/store_impl.h"

constexpr unsigned LINKS_MAX = 40; /* in one path, as in Linux */

int store_buffer_add(struct store_buffer *buffer, const void *data, size_t size)
{
    size_t total;
    int rc = ckd_add(&total, buffer->size, size)
                 ? -ENOMEM
                 : ARRAY_RESERVE(&buffer->data, &buffer->capacity, total);

    if (rc == 0 && size > 0) {
        memcpy(buffer->data + buffer->size, data, size);
        buffer->size = total;
    }
    return rc;
}

static bool is_bucket(const char *location)
{
    return strncasecmp(location, STORE_S3_SCHEME, strlen(STORE_S3_SCHEME)) == 0;
}

int store_connect(const struct store_config *config,
                  struct store **ret_store,
                  struct errmsg *msg)
{
    const char *location = config->location;
    struct store *store = nullptr;
    int rc = -EINVAL;

    if (is_bucket(location)) {
        rc = s3_store_new(config, &store, msg);
    } else if (*location == '\0' || strstr(location, "://") != nullptr) {
        errmsg_set(msg,
                   "'%s' is neither a folder nor s3://BUCKET/PREFIX: give a "
                   "server's URL with --endpoint",
                   location);
    } else if (config->endpoint != nullptr || config->region != nullptr ||
               config->credentials != nullptr) {
        errmsg_set(msg,
                   "--endpoint, --region and --credentials need "
                   "s3://BUCKET/PREFIX, but '%s' is a folder",
                   location);
    } else {
        rc = folder_store_new(config, &store, msg);
    }
    if (rc != 0) {
        store_disconnect(store);
        return rc;
    }
    *ret_store = store;
    return 0;
}

/* Resolve as much of the path as exists. */
static int resolve_existing(const char *path, char **ret_address)
{
    size_t end = strlen(path);
    char *known = nullptr;
    size_t length;
    int rc;

    while (end > 1 && path[end - 1] == '/') {
        end--;
    }
    for (length = end;; length--) {
        if (length == end || length == 0 || path[length - 1] == '/') {
            char *start = length > 0 ? strndup(path, length) : strdup(".");

            known = start != nullptr ? realpath(start, nullptr) : nullptr;
            free(start);
        }
        if (known != nullptr || length == 0) {
            break;
        }
    }
    if (known == nullptr) {
        return -ENOENT;
    }
    rc = asprintf(ret_address, "%s%s%.*s", known,
                  length < end && known[1] != '\0' ? "/" : "",
                  (int)(end - length), path + length);
    free(known);
    return rc >= 0 ? 0 : -ENOMEM;
}

/* Replace the first symbolic link in an absolute path by its target. Returns
 * whether there is one, and the result fits. */
static bool expand_link(const char *path, char ret_path[PATH_MAX])
{
    for (const char *name = path; *name != '\0';) {
        const char *rest = strchrnul(++name, '/');
        char target[PATH_MAX] = "";

        (void)snprintf(ret_path, PATH_MAX, "%.*s", (int)(rest - path), path);
        if (readlink(ret_path, target, sizeof target - 1) > 0) {
            return snprintf(
                       ret_path, PATH_MAX, "%.*s%s%s",
                       *target == '/' ? 0 : (int)(name - path), path, target,
                       rest + (*rest == '/' &&
                               target[strlen(target) - 1] == '/')) < PATH_MAX;
        }
        name = rest;
    }
    return false;
}

/* A link to a disk keeps its address while that disk is not mounted. */
static int find_folder_address(const char *path, char **ret_address)
{
    char expanded[PATH_MAX];
    char *address = nullptr;
    int rc = resolve_existing(path, &address);

    for (unsigned i = 0;
         rc == 0 && i < LINKS_MAX && expand_link(address, expanded); i++) {
        free(address);
        rc = resolve_existing(expanded, &address);
    }
    if (rc == 0) {
        *ret_address = address;
    }
    return rc;
}

int store_find_address(const struct store_config *config, char **ret_address)
{
    const char *location = config->location;

    if (is_bucket(location)) {
        return s3_store_address(
            location, config->endpoint != nullptr ? config->endpoint : "",
            ret_address, nullptr);
    }
    return *location != '\0' && strstr(location, "://") == nullptr
               ? find_folder_address(location, ret_address)
               : -EINVAL;
}

bool store_address_matches(const char *address, const char *wanted)
{
    static const char server[] = " at http";
    size_t length = strlen(wanted);

    return strncmp(address, wanted, length) == 0 &&
           (address[length] == '\0' ||
            (is_bucket(address) &&
             strncmp(address + length, server, strlen(server)) == 0));
}

bool store_is_file_error(int rc)
{
    return rc != 0 && rc != -EHOSTUNREACH && rc != -EKEYEXPIRED &&
           rc != -EINTR && rc != -ENOMEM;
}

void store_disconnect(struct store *store)
{
    if (store != nullptr) {
        free(store->location);
        free(store->address);
        free(store->access_key);
        store->destroy(store);
    }
}
