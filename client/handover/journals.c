#include <assert.h>
#include <stdlib.h>

#include "common/feature.h"

#include "client/api/fs_handover.h"
#include "client/api/fs_journal.h"
#include "client/fs/fs_impl.h"
#include "client/meta/state_dir.h"

char *fs_journal_folder(struct arena *arena)
{
    char *path = state_dir_lasting_path("journal");
    char *copy = path != nullptr ? arena_strdup(arena, path) : nullptr;

    free(path);
    return copy;
}

/* A renewed certificate has the same role. */
static void print_role(const struct client *client,
                       char ret_text[ROLE_TEXT_SIZE])
{
    ret_text[0] = '\0';
    if (client->identity != nullptr) {
        role_print(identity_role(client->identity), ret_text);
    }
}

/* Without the marks of that level, a replay could apply a change twice. */
static bool has_marks(struct client *client)
{
    return session_feature_level(client->session, 0) >= FEATURE_LEVEL_JOURNALS;
}

int fs_journal_begin(struct client *client,
                     const char *folder,
                     const char *mountpoint)
{
    Gabion__SavedJournal about;
    char role[ROLE_TEXT_SIZE];
    int rc = has_marks(client) ? state_dir_make(folder) : -EPROTONOSUPPORT;

    if (rc == 0 && !state_dir_is_on_local_disk(folder)) {
        rc = -EMEDIUMTYPE;
    }
    print_role(client, role);
    gabion__saved_journal__init(&about);
    about.cluster = client->map->id;
    about.role = role;
    about.mountpoint = (char *)(uintptr_t)mountpoint;
    return rc != 0
               ? rc
               : ledger_begin_journal(client->config.ledger, folder, &about);
}

bool fs_journal_is_own(struct client *client, const Gabion__SavedJournal *about)
{
    char role[ROLE_TEXT_SIZE];

    print_role(client, role);
    return about->cluster == client->map->id && strcmp(about->role, role) == 0;
}

int fs_journal_replay(struct client *client, struct errmsg *msg)
{
    struct ledger *ledger = client->config.ledger;
    const Gabion__SavedJournal *about = ledger_journal_about(ledger);
    struct arena arena = { 0 };
    Gabion__SavedMount *saved;
    uint64_t settled;
    int rc =
        ledger_load_journal(ledger, mount_keys_ring(client->keys), &settled);

    assert(fs_journal_is_own(client, about)); /* J4 */
    if (rc != 0) {
        errmsg_set(msg, "cannot decrypt it: %s", err_text(rc));
        return rc;
    }
    saved = ledger_read(ledger, &arena);
    if (ledger_damage(ledger) != nullptr) {
        errmsg_set(msg, "%s", ledger_damage(ledger));
        rc = -EPROTO;
    } else {
        rc = fs_replay(client, saved, settled, msg);
    }
    if (rc == 0) {
        journal_dir_remove(about->path);
    }
    arena_close(&arena);
    return rc;
}
