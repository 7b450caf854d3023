/* SPDX-License-Identifier: Apache-2.0 */
/* The data that the archive of `make dist` carries for systems that lack it. The system's own is
 * preferred, because it gets updates. Thread-safe; the results are valid until the process ends. */
#ifndef TG_COMMON_BASE_BUNDLE_H
#define TG_COMMON_BASE_BUNDLE_H

/* The archive's tz database, or NULL if this program is not part of an archive. */
const char *bundle_zone_dir(void);

/* The PEM file of the authorities to trust where the user names none: SSL_CERT_FILE if it is set.
 * Otherwise NULL, for the library's default, unless this program is part of an archive. There the
 * libraries know only Debian's path, so it is the system's file, or else the archive's. */
const char *bundle_ca_file(void);

/* Where tidegate-parquet is if it is installed: beside this program. NULL if that place is unknown. */
const char *bundle_converter(void);

#endif
