/* The first pass reports the names that known inodes have lost. The second
 * reports the entries of known directories. */
#include "fusefs/echo/echo_rescan.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/temporary_name.h"
#include "common/clock.h"

/* After a scan, and after a step that could not reach the cluster. */
constexpr int PAUSE_MS = 1000;

constexpr unsigned PAGE_ENTRIES = 64;

struct page {
    char names[PAGE_ENTRIES][NAME_MAX + 1];
    mode_t types[PAGE_ENTRIES];
    size_t n;
    uint64_t offset; /* after the last entry */
};

static bool is_in_scope(const struct echo_scope *scope, uint64_t directory)
{
    for (size_t i = 0; i < scope->n; i++) {
        if (scope->directories[i] == directory) {
            return true;
        }
    }
    return scope->is_all;
}

void echo_rescan_add(struct echo_rescan *rescan, uint64_t directory)
{
    struct echo_scope *wanted = &rescan->wanted;

    if (directory != 0 && !is_in_scope(wanted, directory)) {
        assert(wanted->n < ECHO_RESCAN_MAX);
        wanted->directories[wanted->n++] = directory;
        wanted->is_all = wanted->n == ECHO_RESCAN_MAX;
    }
}

bool echo_rescan_is_pending(const struct echo_rescan *rescan)
{
    return rescan->inos != nullptr || rescan->wanted.is_all ||
           rescan->wanted.n > 0;
}

bool echo_rescan_is_due(const struct echo_rescan *rescan)
{
    return echo_rescan_is_pending(rescan) && clock_mono_ms() >= rescan->next_ms;
}

void echo_rescan_close(struct echo_rescan *rescan)
{
    free(rescan->inos);
    rescan->inos = nullptr;
}

static bool is_transient(int rc)
{
    return rc == -EPIPE || rc == -EINTR || rc == -ECANCELED || rc == -EAGAIN ||
           rc == -ETIMEDOUT || rc == -EHOSTUNREACH || rc == -EROFS;
}

/* A scan raises no close: it cannot tell whether a file is being written. */
static unsigned content_events(mode_t type)
{
    return S_ISREG(type) ? ECHO_MODIFY | ECHO_ATTRIB : ECHO_ATTRIB;
}

/* A watched file may be known although its directory is not. */
static int check_name(struct echo_changes *changes,
                      uint64_t ino,
                      const struct fs_known *known)
{
    struct client *client = changes->tree.client;
    struct echo_change change = { .ino = ino,
                                  .type = known->stat.st_mode & S_IFMT };
    uint64_t present = 0;
    int rc = fs_known_resolve(client, known->parent, known->name, &present);

    if (present != ino) {
        change.events = ECHO_LEAVE;
        change.from = (struct feed_name){ known->has_name ? known->parent : 0,
                                          known->name, nullptr };
    } else if (!fs_known_get(client, known->parent, nullptr)) {
        change.events = content_events(change.type);
    }
    return rc != 0 ? rc : echo_change_raise(changes, &change);
}

/* An fs_dirent_cb. */
static bool add_entry(void *context, const struct fs_dirent *dirent)
{
    struct page *page = context;

    if (page->n == PAGE_ENTRIES) {
        return false;
    }
    if (strcmp(dirent->name, ".") != 0 && strcmp(dirent->name, "..") != 0 &&
        !temporary_name_is_in(dirent->name)) {
        (void)snprintf(page->names[page->n], sizeof *page->names, "%s",
                       dirent->name);
        page->types[page->n++] = dirent->mode & S_IFMT;
    }
    page->offset = dirent->offset;
    return true;
}

static int report_entry(struct echo_changes *changes,
                        uint64_t directory,
                        const char *name,
                        mode_t type)
{
    struct client *client = changes->tree.client;
    struct echo_change change = { .events = content_events(type),
                                  .type = type,
                                  .at = { directory, name, nullptr } };
    int rc = fs_known_resolve(client, directory, name, &change.ino);

    if (fs_known_at(client, directory, name) != change.ino) {
        change.events |= ECHO_ARRIVE;
    }
    return rc != 0 || change.ino == 0 ? rc
                                      : echo_change_raise(changes, &change);
}

/* Returns 1 if the directory has further entries. */
static int report_page(struct echo_changes *changes,
                       uint64_t directory,
                       uint64_t *offset)
{
    const struct echo_change itself = { .events = ECHO_ATTRIB,
                                        .type = S_IFDIR,
                                        .ino = directory };
    struct page page = { .offset = *offset };
    struct fs_dir *dir = nullptr;
    int rc = *offset == 0 ? echo_change_raise(changes, &itself) : 0;

    rc = rc != 0 ? rc : fs_opendir(changes->tree.client, directory, &dir);
    if (rc != 0) {
        return rc;
    }
    rc = fs_readdir(dir, *offset, false, add_entry, &page);
    fs_closedir(dir);
    for (size_t i = 0; i < page.n && !is_transient(rc); i++) {
        rc = report_entry(changes, directory, page.names[i], page.types[i]);
    }
    if (is_transient(rc) || page.offset == *offset) {
        return rc;
    }
    *offset = page.offset;
    return 1;
}

static int scan_next(struct echo_rescan *rescan, struct echo_changes *changes)
{
    uint64_t ino = rescan->inos[rescan->n_done % rescan->n_inos];
    struct fs_known known;

    if (!fs_known_get(changes->tree.client, ino, &known)) {
        return 0;
    }
    if (rescan->n_done < rescan->n_inos) {
        return known.parent != 0 && is_in_scope(&rescan->scope, known.parent)
                   ? check_name(changes, ino, &known)
                   : 0;
    }
    return S_ISDIR(known.stat.st_mode) && is_in_scope(&rescan->scope, ino)
               ? report_page(changes, ino, &rescan->offset)
               : 0;
}

void echo_rescan_step(struct echo_rescan *rescan, struct echo_changes *changes)
{
    int rc = -EAGAIN;

    if (rescan->inos == nullptr) {
        if (fs_known_list(changes->tree.client, &rescan->inos,
                          &rescan->n_inos) == 0) {
            rescan->scope = rescan->wanted;
            rescan->wanted = (struct echo_scope){ .n = 0 };
            rescan->n_done = 0;
            return;
        }
    } else if (rescan->n_done == 2 * rescan->n_inos) {
        echo_rescan_close(rescan);
    } else {
        rc = scan_next(rescan, changes);
    }
    if (is_transient(rc)) {
        rescan->next_ms = clock_mono_ms() + PAUSE_MS;
    } else if (rc != 1) {
        rescan->offset = 0;
        rescan->n_done++;
    }
}
