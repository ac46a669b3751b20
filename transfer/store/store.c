#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"

#include "transfer/store/store_impl.h"

int store_buffer_add(struct store_buffer *buffer, const void *data, size_t size)
{
    int rc =
        ARRAY_RESERVE(&buffer->data, &buffer->capacity, buffer->size + size);

    if (rc == 0 && size > 0) {
        memcpy(buffer->data + buffer->size, data, size);
        buffer->size += size;
    }
    return rc;
}

const char *store_last_component(const char *name)
{
    const char *slash = strrchr(name, '/');

    return slash != NULL ? slash + 1 : name;
}

int store_connect(const struct store_config *config,
                  struct store **ret_store,
                  struct errmsg *msg)
{
    const char *location = config->location;
    struct store *store = NULL;
    int rc = -EINVAL;

    if (strncasecmp(location, STORE_S3_SCHEME, strlen(STORE_S3_SCHEME)) == 0) {
        rc = s3_store_new(config, &store, msg);
    } else if (*location == '\0' || strstr(location, "://") != NULL) {
        errmsg_set(msg,
                   "'%s' is neither a folder nor s3://BUCKET/PREFIX: give a "
                   "server's URL with --endpoint",
                   location);
    } else if (config->endpoint != NULL || config->region != NULL ||
               config->credentials != NULL) {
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

void store_disconnect(struct store *store)
{
    if (store != NULL) {
        free(store->location);
        store->destroy(store);
    }
}
