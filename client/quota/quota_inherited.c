#include "client/quota/quota_inherited.h"

#include <stdlib.h>

#include "client/quota/quotas_impl.h"

void quotas_note_inherited(struct quotas *quotas)
{
    quotas->inherited.is_due = true;
    quotas_check_inherited(quotas);
}

void quotas_check_inherited(struct quotas *quotas)
{
    if (quotas != nullptr && quotas->inherited.is_due &&
        session_knows_of_quotas(quotas->config.session)) {
        allowances_want_survey(&quotas->allowances, true);
    }
}

/* The origin is preferred, because fetching the attributes waits for the file's
 * deferred ops, which may in turn wait for nodes. */
static int charge_file(struct quotas *quotas, const struct growing_file *file)
{
    const struct quota_amount amount = { file->growth, 0 };
    struct quota_target target = { file->parent, 0, file->uid, file->gid };
    struct quota_charge charge = { 0 };
    int rc;

    if (file->parent == 0) {
        Gabion__Attr attr;

        rc = quotas->config.get_attr(quotas->config.client, file->ino, &attr);
        if (rc != 0) {
            return rc;
        }
        target = (struct quota_target){ file->ino, 0, attr.uid, attr.gid };
    }
    rc = quotas_find(quotas, target, &charge);
    if (rc != 0 || charge.set.n == 0) {
        return rc;
    }
    rc = allowances_keep(&quotas->allowances, &charge.set, amount);
    if (rc == 0) {
        allowances_spend(&quotas->allowances, &charge.set, amount);
    }
    return rc;
}

/* After an error, the next heartbeat asks for another survey. */
void quota_inherited_survey(struct quotas *quotas)
{
    struct quota_inherited *inherited = &quotas->inherited;

    if (!inherited->is_due ||
        (inherited->files == nullptr &&
         file_store_list_growing(quotas->config.files, &inherited->files,
                                 &inherited->n) != 0)) {
        return;
    }
    for (; inherited->n_charged < inherited->n; inherited->n_charged++) {
        if (file_error_is_transient(
                charge_file(quotas, &inherited->files[inherited->n_charged]))) {
            return;
        }
    }
    inherited->is_due = false;
    free(inherited->files);
    inherited->files = nullptr;
}
