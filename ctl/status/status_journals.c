#include "ctl/status/status_journals.h"

#include <errno.h>
#include <inttypes.h>

#include "client/api/fs_journal.h"

/* A journal_visitor. */
static void warn(void *file,
                 const char *path,
                 const struct journal_dir *dir,
                 int rc)
{
    if (!journal_dir_has_segments(path)) {
        return;
    }
    if (dir == nullptr) {
        (void)fprintf(file,
                      "warning: no mount can read the unsaved changes in %s: "
                      "%s\n",
                      path,
                      rc == -EBADMSG  ? "the journal is incomplete"
                      : rc == -EPROTO ? "a later release has written them"
                                      : err_text(rc));
    } else {
        (void)fprintf(file,
                      "warning: unsaved changes of the mount on %s wait on "
                      "this machine; the next mount of cluster %016" PRIx64
                      " %s%s saves them\n",
                      dir->about->mountpoint, dir->about->cluster,
                      dir->about->role[0] != '\0' ? "as "
                                                  : "without an identity",
                      dir->about->role);
    }
    (void)fprintf(
        file, "  if they are abandoned, discard them with: rm -r '%s'\n", path);
}

void status_journals_print(FILE *file)
{
    struct arena arena = { 0 };
    const char *folder = fs_journal_folder(&arena);

    if (folder != nullptr) {
        journal_dir_visit(folder, warn, file);
    }
    arena_close(&arena);
}
