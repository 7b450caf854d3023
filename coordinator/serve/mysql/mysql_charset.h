/* SPDX-License-Identifier: Apache-2.0 */
/* What the collation that a client names at login says about its text. Tidegate converts no text. */
#ifndef TG_COORDINATOR_SERVE_MYSQL_MYSQL_CHARSET_H
#define TG_COORDINATOR_SERVE_MYSQL_MYSQL_CHARSET_H

#include <stdint.h>

enum mysql_charset {
    MYSQL_CHARSET_UTF8, /* or bytes, or not stated */
    /* Also ASCII. Clients name these by default, whatever they send. Other text in latin1 is almost never
     * valid UTF-8, so it is refused. */
    MYSQL_CHARSET_LATIN1,
    MYSQL_CHARSET_OTHER /* its text could be mistaken for UTF-8 */
};

/* The ids are those of SHOW COLLATION in MySQL and MariaDB. */
static inline enum mysql_charset mysql_charset_of(uint16_t id)
{
    if (id == 0 || id == 33 || id == 45 || id == 46 || id == 63 || id == 76 || id == 83 ||
        (id >= 192 && id <= 247) || id >= 254)
        return MYSQL_CHARSET_UTF8;
    if (id == 5 || id == 8 || id == 11 || id == 15 || id == 31 || (id >= 47 && id <= 49) ||
        id == 65 || id == 94)
        return MYSQL_CHARSET_LATIN1;
    return MYSQL_CHARSET_OTHER;
}

#endif
