/* SPDX-License-Identifier: Apache-2.0 */
/* Parses, formats and classifies host names and IP literals. */
#include "common/base/address.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

/* Underscores are not valid in DNS host names, but container runtimes generate them. */
static bool is_name(const char *host)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
    struct in_addr ip;
    if (host[strspn(host, "0123456789.")] == '\0')
        return inet_aton(host, &ip) != 0;
    return host[strspn(host, allowed)] == '\0' && host[0] != '.' && strstr(host, "..") == NULL;
}

int address_parse_host(const char *text, size_t len, char host[HOST_BYTES], struct tg_errmsg *msg)
{
    bool bracketed = len >= 2 && text[0] == '[' && text[len - 1] == ']';
    if (bracketed) {
        text++;
        len -= 2;
    }
    if (len > HOST_LENGTH_MAX + 1 || (len > HOST_LENGTH_MAX && text[len - 1] != '.'))
        return tg_fail(msg, TG_INVALID, "host name \"%.40s...\" is too long (limit %d characters)",
                       text, HOST_LENGTH_MAX);
    memmove(host, text, len);
    host[len] = '\0';
    struct in6_addr ip;
    if (strlen(host) == len &&
        (inet_pton(AF_INET6, host, &ip) == 1 || (!bracketed && is_name(host))))
        return 0;
    return tg_fail(msg, TG_INVALID, "\"%s\" is not a host name or IP address", host);
}

int address_split(const char *address, char host[HOST_BYTES], uint16_t *port, struct tg_errmsg *msg)
{
    const char *colon = strrchr(address, ':');
    if (colon == NULL || (address[0] != '[' && strchr(address, ':') != colon))
        return tg_fail(msg, TG_INVALID,
                       "invalid address \"%.300s\": expected host:port or [IPv6]:port", address);
    unsigned value = 0;
    const char *digit = colon + 1;
    while (*digit >= '0' && *digit <= '9' && digit - colon <= 5)
        value = value * 10 + (unsigned)(*digit++ - '0');
    if (*digit != '\0' || value == 0 || value > UINT16_MAX)
        return tg_fail(msg, TG_INVALID, "invalid address \"%.300s\": expected a port in 1..65535",
                       address);
    *port = (uint16_t)value;
    return address_parse_host(address, (size_t)(colon - address), host, msg);
}

char *address_format(char out[ADDRESS_BYTES], const char *host, uint16_t port)
{
    bool ipv6 = strchr(host, ':') != NULL;
    snprintf(out, ADDRESS_BYTES, ipv6 ? "[%.*s]:%u" : "%.*s:%u", HOST_BYTES - 1, host, port);
    return out;
}

/* Parses an IP literal; IPv4 becomes IPv4-mapped IPv6. Uses inet_aton because getaddrinfo also
 * accepts its legacy spellings ("0", "127.1", "0x7f000001"). */
static bool parse_ip(const char *host, struct in6_addr *ip)
{
    struct in_addr ipv4;
    if (inet_aton(host, &ipv4) == 0)
        return inet_pton(AF_INET6, host, ip) == 1;
    memset(ip->s6_addr, 0, 10);
    memset(ip->s6_addr + 10, 0xff, 2);
    memcpy(ip->s6_addr + 12, &ipv4, 4);
    return true;
}

bool host_is_wildcard(const char *host)
{
    struct in6_addr ip;
    return parse_ip(host, &ip) &&
           (IN6_IS_ADDR_UNSPECIFIED(&ip) ||
            (IN6_IS_ADDR_V4MAPPED(&ip) && memcmp(ip.s6_addr + 12, "\0\0\0\0", 4) == 0));
}

bool host_is_localhost(const char *host)
{
    return strcasecmp(host, "localhost") == 0 || strcasecmp(host, "localhost.") == 0;
}

bool host_is_loopback(const char *host)
{
    struct in6_addr ip;
    if (!parse_ip(host, &ip))
        return host_is_localhost(host);
    return IN6_IS_ADDR_LOOPBACK(&ip) || (IN6_IS_ADDR_V4MAPPED(&ip) && ip.s6_addr[12] == 127);
}
