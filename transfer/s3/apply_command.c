/* `gabion s3 apply`: see transfer/s3/apply.h. */
#include <errno.h>
#include <string.h>

#include "cli/admin/s3_master.h"

#include "gateway/auth/users.h"
#include "transfer/command/command.h"
#include "transfer/s3/apply.h"

#define DEFAULT_BUCKETS "/buckets"

struct pass {
    struct apply apply;
    const struct command_run *run; /* borrowed */
    FILE *output;                  /* for the changes; NULL: none */
    size_t n_changes;
};

static int apply_section(struct pass *pass, const struct s3_section *section)
{
    struct arena arena = { 0 };
    struct text changes = { .arena = &arena };
    int rc;

    if (section->kind == S3_KIND_POLICY) {
        rc = apply_check_policy(pass->apply.file, section, &arena);
    } else if (section->kind == S3_KIND_BUCKET) {
        rc = apply_bucket(&pass->apply, section, &changes);
    } else {
        rc = apply_user(&pass->apply, section, &changes);
    }
    if (rc == 0 && pass->output != nullptr) {
        (void)fputs(text_get(&changes), pass->output);
        (void)fflush(pass->output);
        for (size_t i = 0; i < changes.size; i++) {
            pass->n_changes += changes.data[i] == '\n';
        }
    }
    arena_close(&arena);
    return rc;
}

/* The kinds are declared in an order in which each needs only earlier ones. */
static int apply_all(struct pass *pass)
{
    int rc = 0;

    for (enum s3_kind kind = 0; kind <= S3_KIND_BUCKET; kind++) {
        for (const struct s3_section *section = pass->apply.file->sections;
             section != nullptr && rc == 0; section = section->next) {
            if (pass->run->is_interrupted()) {
                errmsg_set(pass->run->msg,
                           "interrupted: repeat the command to complete it");
                return -EINTR;
            }
            rc = section->kind == kind ? apply_section(pass, section) : 0;
        }
    }
    return rc;
}

static bool has_users(const struct s3_file *file)
{
    const struct s3_section *section = file->sections;

    while (section != nullptr && section->kind != S3_KIND_USER) {
        section = section->next;
    }
    return section != nullptr;
}

static int check_and_apply(struct pass *pass)
{
    struct apply *apply = &pass->apply;
    struct errmsg *msg = pass->run->msg;
    int rc = s3_master_read(&apply->call, &apply->master, msg);
    bool lacks_master = rc == -ENOKEY; /* any will do for a comparison */

    if (rc == 0 || lacks_master) {
        rc = apply_all(pass);
    }
    apply->is_saving = !tree_call_has(&apply->call, "dry-run");
    if (rc == 0 && apply->is_saving && lacks_master && has_users(apply->file)) {
        rc = s3_master_prepare(&apply->call, &apply->master, msg);
    }
    apply->n_new_clients = 0;
    apply->identities_growth = 0;
    pass->output = stdout;
    rc = rc != 0 ? rc : apply_all(pass);
    if (rc == 0 && pass->n_changes == 0) {
        (void)puts("Nothing to change.");
    } else if (rc == 0) {
        (void)printf("%s %zu change%s.\n",
                     apply->is_saving ? "Made" : "Would make", pass->n_changes,
                     pass->n_changes > 1 ? "s" : "");
    }
    return rc;
}

/* The directory of a bucket with locked objects refuses other clients. */
static int connect_as_gateway(const struct command_run *run,
                              struct client **ret_client)
{
    struct client_config config =
        command_client_config(run, tree_call_has(run->call, "dry-run"));

    config.manages_retention = true;
    config.whole_files_only = true;
    return fs_connect(&config, run->is_interrupted, ret_client, run->msg);
}

int command_s3_apply(const struct command_run *run)
{
    const char *buckets = tree_call_option(run->call, "buckets");
    struct s3_file file = { .path = run->call->operands[0], .msg = run->msg };
    struct pass pass = { .apply = { .file = &file, .call = *run->call },
                         .run = run };
    struct apply *apply = &pass.apply;
    struct client *client = nullptr;
    int rc;

    if (strcmp(file.path, "-") == 0) {
        file.path = "/dev/stdin";
    }
    apply->call.rpc = run->cluster.rpc;
    rc = s3_file_read(&file);
    if (rc == 0 && file.n_sections == 0) {
        rc = s3_file_fail(
            &file, 1,
            "the file has no section, such as [user NAME] or [bucket NAME]");
    }
    if (rc == 0) {
        rc = connect_as_gateway(run, &client);
    }
    if (rc == 0) {
        apply->call.map = fs_whole_map(client);
        rc = store_new(client, buckets != nullptr ? buckets : DEFAULT_BUCKETS,
                       &apply->store, run->msg);
    }
    rc = rc != 0 ? rc : users_new(client, &apply->users);
    rc = rc != 0 ? rc : check_and_apply(&pass);
    explicit_bzero(&apply->master, sizeof apply->master);
    users_free(apply->users);
    store_free(apply->store);
    cluster_map_unref(apply->call.map);
    (void)fs_disconnect(client);
    arena_close(&file.arena);
    return rc;
}
