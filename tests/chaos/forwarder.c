/* SPDX-License-Identifier: Apache-2.0 */
/* Carries IPv4 packets between tun devices, with a delay and a rate for each direction of each
 * link. Not every kernel has netem. ShapedNet in net.py sends the commands on standard input.
 *
 * A host is known by the last byte of its address. */
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

enum {
    HOSTS = 256,
    SECOND_NS = 1000000000,
    BACKLOG_NS = 400000000, /* a packet that would wait longer for its turn is dropped */
    HELD_BYTES_MAX = 256 << 20,
    IP_AT = sizeof(struct virtio_net_hdr),
    FROM_AT = IP_AT + 15,
    TO_AT = IP_AT + 19,
};

/* A command, answered with one byte. If `from` equals `to`, it creates the device of that host,
 * "v" and its number. The first device also receives the packets for hosts that have none. */
struct link {
    int64_t delay_ns;
    int64_t rate;   /* bytes per second; 0 for no limit */
    uint16_t queue; /* links with the same queue share the rate */
    uint8_t from, to;
};

struct packet {
    TAILQ_ENTRY(packet) entry;
    int64_t due_ns;
    size_t len;
    uint8_t data[];
};

static struct link links[HOSTS][HOSTS];
static int64_t busy_until_ns[UINT16_MAX + 1]; /* by queue */
static int devices[HOSTS];
static struct pollfd inputs[1 + HOSTS] = {{.fd = STDIN_FILENO, .events = POLLIN}};
static nfds_t input_count = 1;
static TAILQ_HEAD(packets, packet) held = TAILQ_HEAD_INITIALIZER(held); /* by due time */
static size_t held_bytes;

static int64_t now_ns(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * SECOND_NS + now.tv_nsec;
}

static void add_device(uint8_t host)
{
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR};
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);

    (void)snprintf(request.ifr_name, sizeof request.ifr_name, "v%d", host);
    /* With the offloads, one read carries up to 64 KiB, and nothing computes checksums. */
    if (fd < 0 || devices[host] != 0 || ioctl(fd, TUNSETIFF, &request) != 0 ||
        ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4) != 0)
        err(1, "could not create the tun device of host %d", host);
    devices[host] = fd;
    inputs[input_count++] = (struct pollfd){.fd = fd, .events = POLLIN};
}

static void run_command(void)
{
    struct link link;

    if (read(STDIN_FILENO, &link, sizeof link) != sizeof link)
        exit(0);
    if (link.from == link.to)
        add_device(link.from);
    else
        links[link.from][link.to] = link;
    if (write(STDOUT_FILENO, "", 1) != 1)
        err(1, "could not answer a command");
}

static void deliver(const uint8_t *data, size_t len)
{
    int fd = devices[data[TO_AT]];
    ssize_t written = write(fd != 0 ? fd : inputs[1].fd, data, len);

    (void)written; /* a device that is down or deleted loses the packet */
}

static void hold(const uint8_t *data, size_t len, int64_t due_ns)
{
    struct packet *packet = held_bytes < HELD_BYTES_MAX ? malloc(sizeof *packet + len) : NULL;
    struct packet *before = TAILQ_LAST(&held, packets);

    if (packet == NULL)
        return;
    packet->due_ns = due_ns;
    packet->len = len;
    memcpy(packet->data, data, len);
    held_bytes += len;
    while (before != NULL && before->due_ns > due_ns)
        before = TAILQ_PREV(before, packets, entry);
    if (before != NULL)
        TAILQ_INSERT_AFTER(&held, before, packet, entry);
    else
        TAILQ_INSERT_HEAD(&held, packet, entry);
}

static void receive(int fd)
{
    static uint8_t data[IP_AT + 65536];
    ssize_t len = read(fd, data, sizeof data);

    if (len <= TO_AT || data[IP_AT] >> 4 != 4)
        return;
    const struct link *link = &links[data[FROM_AT]][data[TO_AT]];
    if (link->delay_ns == 0 && link->rate == 0) {
        deliver(data, (size_t)len);
        return;
    }
    int64_t sent = now_ns();
    if (link->rate > 0) {
        int64_t *busy = &busy_until_ns[link->queue];
        if (*busy > sent + BACKLOG_NS)
            return;
        sent = (*busy > sent ? *busy : sent) + (int64_t)len * SECOND_NS / link->rate;
        *busy = sent;
    }
    hold(data, (size_t)len, sent + link->delay_ns);
}

/* Returns the time to wait for the next packet. */
static int64_t deliver_due(void)
{
    while (!TAILQ_EMPTY(&held)) {
        struct packet *packet = TAILQ_FIRST(&held);
        int64_t left = packet->due_ns - now_ns();
        if (left > 0)
            return left;
        TAILQ_REMOVE(&held, packet, entry);
        deliver(packet->data, packet->len);
        held_bytes -= packet->len;
        free(packet);
    }
    return SECOND_NS;
}

int main(void)
{
    for (;;) {
        int64_t left = deliver_due();
        struct timespec timeout = {.tv_sec = left / SECOND_NS, .tv_nsec = left % SECOND_NS};

        if (ppoll(inputs, input_count, &timeout, NULL) <= 0)
            continue;
        for (nfds_t i = 1; i < input_count; i++) {
            if ((inputs[i].revents & POLLERR) != 0)
                inputs[i].fd = -1; /* the device was deleted */
            else if (inputs[i].revents != 0)
                receive(inputs[i].fd);
        }
        if (inputs[0].revents != 0)
            run_command();
    }
}
