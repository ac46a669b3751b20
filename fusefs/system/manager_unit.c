#include "fusefs/system/manager_unit.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <systemd/sd-bus.h>
#include <systemd/sd-login.h>

#include "common/checksum.h"
#include "common/text/unit_name.h"
#include "fusefs/system/manager.h"

#define UNIT_INTERFACE MANAGER_NAME ".Unit"

/* For calls that nothing would repeat. */
constexpr int PATIENCE_MS = 90000;

struct unit {
    sd_bus *bus; /* owned */
    char *path;  /* owned: of its object */
    char name[UNIT_NAME_SIZE];
};

/* Without a connection. Call unit_close() also after an error. */
static int unit_init(struct unit *unit, const char *mountpoint)
{
    int rc;

    *unit = (struct unit){ .bus = nullptr };
    rc = unit_name_of_path(mountpoint, "mount", unit->name);
    return rc < 0 ? rc
                  : sd_bus_path_encode(MANAGER_PATH "/unit", unit->name,
                                       &unit->path);
}

/* Call unit_close() also after an error. */
static int unit_open(struct unit *unit, const char *mountpoint)
{
    int rc = unit_init(unit, mountpoint);

    return rc < 0 ? rc : manager_connect_briefly(&unit->bus);
}

static void unit_close(struct unit *unit)
{
    (void)sd_bus_close_unref(unit->bus);
    free(unit->path);
}

/* Returns the id of its job, 0 if it has none, or a negative errno. */
static int64_t get_job(const struct unit *unit)
{
    sd_bus_message *reply = nullptr;
    uint32_t id = 0;
    int rc =
        sd_bus_get_property(unit->bus, MANAGER_NAME, unit->path, UNIT_INTERFACE,
                            "Job", nullptr, &reply, "(uo)");

    rc = rc < 0 ? rc : sd_bus_message_read(reply, "(uo)", &id, nullptr);
    (void)sd_bus_message_unref(reply);
    return rc < 0 ? rc : (int64_t)id;
}

/* Returns whether it has that ActiveState, or a negative errno. */
static int is_in_state(const struct unit *unit, const char *expected)
{
    char *state = nullptr;
    int rc = sd_bus_get_property_string(unit->bus, MANAGER_NAME, unit->path,
                                        UNIT_INTERFACE, "ActiveState", nullptr,
                                        &state);

    rc = rc < 0 ? rc : strcmp(state, expected) == 0;
    free(state);
    return rc;
}

/* Returns whether the list has an entry, or a negative errno. */
static int has_checks(const struct unit *unit, const char *list)
{
    sd_bus_message *reply = nullptr;
    int rc =
        sd_bus_get_property(unit->bus, MANAGER_NAME, unit->path, UNIT_INTERFACE,
                            list, nullptr, &reply, "a(sbbsi)");

    rc = rc < 0 ? rc : sd_bus_message_enter_container(reply, 'a', "(sbbsi)");
    rc = rc < 0 ? rc : sd_bus_message_at_end(reply, false) == 0;
    (void)sd_bus_message_unref(reply);
    return rc;
}

int64_t manager_unit_timeout_ms(const char *mountpoint)
{
    struct unit unit;
    uint64_t us = 0;
    int rc = unit_open(&unit, mountpoint);

    rc = rc < 0 ? rc
                : sd_bus_get_property_trivial(unit.bus, MANAGER_NAME, unit.path,
                                              MANAGER_NAME ".Mount",
                                              "TimeoutUSec", nullptr, 't', &us);
    unit_close(&unit);
    return rc < 0                        ? 0
           : us == 0 || us == UINT64_MAX ? INT64_MAX
                                         : (int64_t)(us / 1000);
}

/* systemd keeps this time, because gabion-mounted@.target refers to the unit.
 */
static bool has_run(const struct unit *unit)
{
    uint64_t us = 0;

    return sd_bus_get_property_trivial(
               unit->bus, MANAGER_NAME, unit->path, UNIT_INTERFACE,
               "InactiveExitTimestampMonotonic", nullptr, 't', &us) >= 0 &&
           us != 0;
}

/* A restart keeps its job until the unit is active again, so the job is queried
 * first. */
bool manager_unit_is_stopped(const char *mountpoint)
{
    struct unit unit;
    bool is = unit_open(&unit, mountpoint) == 0 && has_run(&unit) &&
              get_job(&unit) == 0 && is_in_state(&unit, "inactive") > 0 &&
              get_job(&unit) == 0;

    unit_close(&unit);
    return is;
}

bool manager_unit_is_stopping(const char *mountpoint)
{
    struct unit unit;
    bool is = unit_open(&unit, mountpoint) == 0 &&
              is_in_state(&unit, "deactivating") > 0;

    unit_close(&unit);
    return is;
}

static void free_names(char **names)
{
    for (size_t i = 0; names != nullptr && names[i] != nullptr; i++) {
        free(names[i]);
    }
    free(names);
}

static bool is_among(const char *name, char *const *names, const char *suffix)
{
    size_t length = strlen(name);

    if (length < strlen(suffix) ||
        strcmp(name + length - strlen(suffix), suffix) != 0) {
        return false;
    }
    while (names != nullptr && *names != nullptr && strcmp(*names, name) != 0) {
        names++;
    }
    return names != nullptr && *names != nullptr;
}

/* Returns whether a unit in the list, such as "After", has a job and a name
 * that ends with `suffix`, or a negative errno. */
static int has_job_in(const struct unit *unit,
                      const char *list,
                      const char *suffix)
{
    sd_bus_message *jobs = nullptr;
    char **others = nullptr;
    const char *name;
    bool is_found = false;
    int rc = sd_bus_get_property_strv(unit->bus, MANAGER_NAME, unit->path,
                                      UNIT_INTERFACE, list, nullptr, &others);

    rc = rc < 0 ? rc
                : sd_bus_call_method(unit->bus, MANAGER_NAME, MANAGER_PATH,
                                     MANAGER_INTERFACE, "ListJobs", nullptr,
                                     &jobs, "");
    rc = rc < 0 ? rc : sd_bus_message_enter_container(jobs, 'a', "(usssoo)");
    while (rc > 0 && !is_found) {
        rc = sd_bus_message_read(jobs, "(usssoo)", nullptr, &name, nullptr,
                                 nullptr, nullptr, nullptr);
        is_found = rc > 0 && is_among(name, others, suffix);
    }
    free_names(others);
    (void)sd_bus_message_unref(jobs);
    return rc < 0 ? rc : is_found;
}

/* Returns whether its gabion-network@.target would wait, or a negative errno.
 */
static int waits_for_network(const struct unit *unit)
{
    struct unit target = { .bus = unit->bus };
    int rc =
        snprintf(target.name, sizeof target.name, "gabion-network@%.*s.target",
                 (int)(strlen(unit->name) - strlen(".mount")), unit->name);

    if (rc < 0 || (size_t)rc >= sizeof target.name) {
        return 0;
    }
    rc = sd_bus_path_encode(MANAGER_PATH "/unit", target.name, &target.path);
    rc = rc < 0 ? rc : has_job_in(&target, "After", "");
    free(target.path);
    return rc;
}

bool manager_unit_waits(const char *mountpoint)
{
    struct unit unit;
    int rc = unit_open(&unit, mountpoint);

    rc = rc < 0 ? rc : has_job_in(&unit, "After", "");
    rc = rc != 0 ? rc : waits_for_network(&unit);
    unit_close(&unit);
    return rc > 0 || rc == -ETIMEDOUT;
}

/* Errors: as manager_unit_hasten() */
static int check_early_start(const struct unit *unit)
{
    int64_t job = get_job(unit);
    int rc = job <= 0 ? (int)job : is_in_state(unit, "inactive");

    if (rc == 0 && job > 0) {
        rc = is_in_state(unit, "activating");
        rc = rc > 0 ? -EINPROGRESS : rc;
    }
    if (rc <= 0) {
        return rc < 0 ? rc : -EALREADY;
    }
    rc = has_checks(unit, "Conditions");
    rc = rc != 0 ? rc : has_checks(unit, "Asserts");
    if (rc != 0) {
        return rc < 0 ? rc : -EALREADY;
    }
    rc = has_job_in(unit, "After", ".mount");
    if (rc != 0) {
        return rc < 0 ? rc : -EAGAIN;
    }
    rc = has_job_in(unit, "After", "");
    if (rc <= 0) {
        return rc < 0 ? rc : -EINPROGRESS;
    }
    rc = has_job_in(unit, "Before", "");
    return rc > 0 ? -EALREADY : rc;
}

/* systemd merges the new job into the one that waits, which then ignores the
 * order too (job_merge_into_installed() in its source). No other job waits for
 * it after that (job_compare()). */
int manager_unit_hasten(const char *mountpoint)
{
    struct unit unit;
    int rc = unit_open(&unit, mountpoint);

    rc = rc < 0 ? rc : check_early_start(&unit);
    rc = rc < 0 ? rc
                : sd_bus_call_method(unit.bus, MANAGER_NAME, MANAGER_PATH,
                                     MANAGER_INTERFACE, "StartUnit", nullptr,
                                     nullptr, "ss", unit.name,
                                     "ignore-dependencies");
    unit_close(&unit);
    return rc < 0 ? rc : 0;
}

void manager_unit_revive_dependents(const char *mountpoint)
{
    struct unit unit;
    char **names = nullptr;

    if (unit_init(&unit, mountpoint) >= 0 &&
        manager_connect(PATIENCE_MS, &unit.bus) == 0) {
        (void)sd_bus_get_property_strv(unit.bus, MANAGER_NAME, unit.path,
                                       UNIT_INTERFACE, "RequiredBy", nullptr,
                                       &names);
    }
    for (size_t i = 0; names != nullptr && names[i] != nullptr; i++) {
        struct unit other = { .bus = unit.bus };

        if (sd_bus_path_encode(MANAGER_PATH "/unit", names[i], &other.path) >=
                0 &&
            is_in_state(&other, "failed") > 0) {
            (void)sd_bus_call_method(unit.bus, MANAGER_NAME, MANAGER_PATH,
                                     MANAGER_INTERFACE, "StartUnit", nullptr,
                                     nullptr, "ss", names[i], "fail");
        }
        free(other.path);
    }
    free_names(names);
    unit_close(&unit);
}

/* ------------------------------------------------------------ a user's unit */

bool manager_unit_is_of_user(const char *mountpoint)
{
    char name[UNIT_NAME_SIZE];
    char *unit = nullptr;
    bool is = unit_name_of_path(mountpoint, "mount", name) == 0 &&
              sd_pid_get_user_unit(0, &unit) >= 0 && strcmp(unit, name) == 0;

    free(unit);
    return is;
}

/* A user's services are ordered after basic.target, and so stop before this
 * one. It stays when the mount is stopped, and serves the next one too. It has
 * no script, because a reload of systemd 252 loses a command with "$". */
static int start_unmounter(sd_bus *bus, const char *mountpoint)
{
    char name[64];

    (void)snprintf(name, sizeof name, "gabion-unmount-%08x.service",
                   checksum_extend_crc32c(0, mountpoint, strlen(mountpoint)));
    /* clang-format off */
    return sd_bus_call_method(bus, MANAGER_NAME, MANAGER_PATH,
        MANAGER_INTERFACE, "StartTransientUnit", nullptr, nullptr,
        "ssa(sv)a(sa(sv))", name, "fail", 8,
        "Description", "s", "Gabion unmount at logout",
        "Type", "s", "oneshot",
        "RemainAfterExit", "b", 1,
        "DefaultDependencies", "b", 0,
        "CollectMode", "s", "inactive-or-failed",
        "Conflicts", "as", 1, "shutdown.target",
        "Before", "as", 2, "basic.target", "shutdown.target",
        "ExecStop", "a(sasb)", 3,
            "findmnt", 4, "findmnt", "--types=fuse.gabion", "-M", mountpoint, 0,
            "umount", 3, "umount", "-c", mountpoint, 1,
            "fusermount3", 3, "fusermount3", "-quz", mountpoint, 1,
        0);
    /* clang-format on */
}

int manager_unit_end_with_user(const char *mountpoint)
{
    sd_bus *bus = nullptr;
    int rc = manager_connect_user(&bus);

    rc = rc < 0 ? rc : start_unmounter(bus, mountpoint);
    (void)sd_bus_close_unref(bus);
    return rc < 0 && rc != -EEXIST ? rc : 0;
}
