/* The limits of MountReport.mapped. */
#pragma once

#define MAPPED_FILES_MAX 32u
#define MAPPED_PATH_SIZE 256u /* with the final NUL */
