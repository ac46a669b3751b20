/* The rules for the names of new buckets. Pure. */
#pragma once

/* Return why CreateBucket refuses a name, or NULL if it is valid. A valid name
 * has 3 to 63 characters and can be part of a host name. */
const char *bucket_name_defect(const char *name);
