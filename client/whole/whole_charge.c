/* Quotas for whole-file clients. */
#include <stdlib.h>

#include "client/quota/quotas.h"
#include "client/whole/whole_impl.h"

bool fs_whole_has_quotas(struct client *client)
{
    return session_has_quotas(client->session);
}

int fs_whole_charge(struct client *client,
                    const struct fs_growth *growth,
                    struct quota_charge **ret_charge)
{
    const struct quota_target target = {
        .ino = growth->directory,
        .from = growth->from,
        .uid = growth->from == 0 ? growth->uid : QUOTA_NO_OWNER,
        .gid = growth->from == 0 ? growth->gid : QUOTA_NO_OWNER,
    };
    struct quota_charge *charge = calloc(1, sizeof *charge);
    int rc = charge != nullptr ? quotas_find(client->quotas, target, charge)
                               : -ENOMEM;

    if (rc == 0) {
        rc = quota_charge_begin(charge,
                                (struct quota_amount){ growth->size, 1 });
    }
    if (rc != 0) {
        free(charge);
        return rc;
    }
    *ret_charge = charge;
    return 0;
}

void fs_whole_end_charge(struct quota_charge *charge)
{
    if (charge != nullptr) {
        quota_charge_end(charge);
        free(charge);
    }
}
