/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the files that packaging/dist.py puts into share/tidegate, next to this program's bin. */
#include "common/base/bundle.h"

#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char *const SYSTEM_CA_FILES[] = {
    "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Arch */
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora, RHEL */
    "/etc/ssl/ca-bundle.pem",                            /* SUSE */
};

static pthread_once_t once = PTHREAD_ONCE_INIT;
static char zone_dir[PATH_MAX], ca_file[PATH_MAX], converter[PATH_MAX]; /* empty if absent */

static void find(const char *bin, const char *name, char out[PATH_MAX])
{
    if (snprintf(out, PATH_MAX, "%s/../share/tidegate/%s", bin, name) >= PATH_MAX ||
        access(out, R_OK) != 0)
        out[0] = '\0';
}

static void find_all(void)
{
    char self[PATH_MAX] = "";
    char *slash = readlink("/proc/self/exe", self, sizeof self - 1) > 0 ? strrchr(self, '/') : NULL;

    if (slash == NULL)
        return;
    *slash = '\0';
    find(self, "zoneinfo", zone_dir);
    find(self, "ca-certificates.crt", ca_file);
    if (snprintf(converter, PATH_MAX, "%s/tidegate-parquet", self) >= PATH_MAX)
        converter[0] = '\0';
}

const char *bundle_converter(void)
{
    pthread_once(&once, find_all);
    return converter[0] != '\0' ? converter : NULL;
}

const char *bundle_zone_dir(void)
{
    pthread_once(&once, find_all);
    return zone_dir[0] != '\0' ? zone_dir : NULL;
}

const char *bundle_ca_file(void)
{
    const char *named = getenv("SSL_CERT_FILE");

    if (named != NULL && named[0] != '\0')
        return named;
    pthread_once(&once, find_all);
    if (ca_file[0] == '\0')
        return NULL;
    for (size_t i = 0; i < sizeof SYSTEM_CA_FILES / sizeof SYSTEM_CA_FILES[0]; i++)
        if (access(SYSTEM_CA_FILES[i], F_OK) == 0)
            return SYSTEM_CA_FILES[i];
    return ca_file;
}
