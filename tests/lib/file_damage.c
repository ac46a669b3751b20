#include "tests/lib/file_damage.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <check.h>

#define DD "dd status=none conv=notrunc iflag=skip_bytes oflag=seek_bytes "

void file_damage_run(const char *format, ...)
{
    char command[1024];
    va_list arguments;

    va_start(arguments, format);
    /* NOLINTNEXTLINE(clang-analyzer-valist.Uninitialized) */
    (void)vsnprintf(command, sizeof command, format, arguments);
    va_end(arguments);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe) */
    ck_assert_msg(system(command) == 0, "failed: %s", command);
}

void file_damage_keep(const char *path)
{
    file_damage_run("cp %s %s.older", path, path);
}

void file_damage(const char *path, enum file_damage damage, int64_t offset)
{
    switch (damage) {
    case DAMAGE_FLIP:
        file_damage_run("b=$(od -An -tu1 -N1 -j%" PRId64 " %s) && "
                        "printf \"\\\\$(printf %%o $((b ^ 8)))\" | " DD
                        "of=%s seek=%" PRId64,
                        offset, path, path, offset);
        break;
    case DAMAGE_ZERO:
        file_damage_run(DD "if=/dev/zero of=%s bs=4096 count=1 seek=%" PRId64,
                        path, offset);
        break;
    case DAMAGE_MISPLACE:
        file_damage_run(DD "if=%s of=%s bs=4096 count=1 skip=%" PRId64
                           " seek=%" PRId64,
                        path, path, offset - 4096, offset);
        break;
    case DAMAGE_TRUNCATE:
        file_damage_run("truncate -s %" PRId64 " %s", offset, path);
        break;
    case DAMAGE_DELETE:
        file_damage_run("rm %s", path);
        break;
    default:
        file_damage_run("cat %s.older > %s", path, path);
        break;
    }
}
