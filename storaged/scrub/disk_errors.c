#include "storaged/scrub/disk_errors.h"

#include <limits.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/copied_disk.h"

constexpr unsigned N_VARS = 4;

bool disk_errors_update(struct disk_errors *errors,
                        uint64_t n_new,
                        uint64_t now_s)
{
    bool expires =
        errors->n_recent > 0 && now_s >= errors->last_s + DISK_ERRORS_QUIET_S;

    if (expires) {
        errors->n_recent = errors->n_unscrubbed = 0;
    }
    if (n_new > 0) {
        errors->last_s = now_s;
    }
    errors->n_total += n_new;
    errors->n_recent += n_new;
    errors->n_unscrubbed += n_new;
    return expires || n_new > 0;
}

static void add_sectors(const char *dir,
                        uint64_t scrubbed_s,
                        struct disk_errors *errors)
{
    const struct sector_count count = sector_count_get(dir);

    errors->n_total += count.n_total;
    errors->n_recent += count.n_recent;
    errors->n_unscrubbed += count.last_s > scrubbed_s ? count.n_recent : 0;
    errors->last_s = MAX(errors->last_s, count.last_s);
}

static dev_t device_of(const char *dir)
{
    struct stat status;

    return stat(dir, &status) == 0 ? status.st_dev : 0;
}

void disk_errors_add_databases(const char *data,
                               uint64_t scrubbed_s,
                               struct disk_errors *errors,
                               struct disk_errors *metadata_errors)
{
    char blocks[PATH_MAX];
    char meta[PATH_MAX];

    (void)snprintf(blocks, sizeof blocks, "%s/blocks", data);
    (void)snprintf(meta, sizeof meta, "%s/meta", data);
    add_sectors(blocks, scrubbed_s, errors);
    add_sectors(meta, scrubbed_s,
                device_of(meta) == device_of(blocks) ? errors
                                                     : metadata_errors);
}

bool disk_errors_is_failing(const struct disk_errors *errors)
{
    return errors->n_recent >= DISK_ERRORS_TO_FAIL;
}

int disk_errors_load(struct block_store *store, struct disk_errors *ret_errors)
{
    uint64_t vars[N_VARS];
    int rc =
        block_store_get_variables(store, BLOCK_VAR_DISK_ERRORS, N_VARS, vars);

    if (rc == 0) {
        *ret_errors =
            (struct disk_errors){ vars[0], vars[1], vars[2], vars[3] };
    }
    return rc;
}

int disk_errors_save(struct block_store *store,
                     const struct disk_errors *errors)
{
    const uint64_t vars[N_VARS] = { errors->n_total, errors->n_recent,
                                    errors->n_unscrubbed, errors->last_s };

    return block_store_set_variables(store, BLOCK_VAR_DISK_ERRORS, vars,
                                     N_VARS);
}

int disk_errors_follow_copy(struct block_store *store,
                            const char *data,
                            struct disk_errors *errors)
{
    char marker[PATH_MAX];
    int rc;

    (void)snprintf(marker, sizeof marker, "%s/" COPIED_DISK_MARKER, data);
    if (access(marker, F_OK) != 0) {
        return 0;
    }
    *errors = (struct disk_errors){ .n_unscrubbed = DISK_ERRORS_TO_SCRUB };
    rc = disk_errors_save(store, errors);
    if (rc == 0) {
        (void)unlink(marker);
    }
    return rc;
}
