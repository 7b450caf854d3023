/* SPDX-License-Identifier: Apache-2.0 */
/* Every frame crosses the network on its own, and then waits in its queue for those before it. */
#include "tests/sim/sim_link.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/proto/msg_txn.h"
#include "common/rpc/rpc_link.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_loop.h"
#include "tests/sim/sim_tap.h"

enum {
    HANDSHAKE = 0, /* as the type of a frame */
    RESEND_PERMILLE = 700,
    RESEND_US_MAX = 150 * 1000,
    SILENT_PERMILLE = 100, /* of the broken connections; the client of others learns it at once */
    SILENCE_US_MAX = 3000 * 1000,
    REPEAT_US = 1000 * 1000,
    LATE_PERMILLE = 80,
    LATE_US_MAX = 2 * LOAD_LEASE_MS * 1000
};

enum direction { TO_SERVER, TO_CLIENT };

struct connection {
    struct rpc_link *link; /* NULL once the client has closed it */
    struct loop *loop;
    struct sim_participant *client;
    int server; /* network index */
    struct frame *queues[2];
    bool broken[2];
    unsigned references; /* held by the link and by frames */
    struct loop_call closed;
};

struct frame {
    struct loop_call post;
    struct connection *connection;
    struct frame *prev, *next;
    enum direction direction;
    enum { IN_FLIGHT, ARRIVED, LOST } state;
    uint16_t type;
    uint64_t id;
    int err;
    struct tg_errmsg message;
    struct buf header, payload;
};

void sim_link_use(void)
{
}

static void release(struct connection *connection)
{
    if (--connection->references == 0)
        free(connection);
}

static struct frame *frame_open(struct connection *connection, uint16_t type, uint64_t id)
{
    struct frame *frame = tg_must_malloc(sizeof *frame);
    *frame = (struct frame){.connection = connection, .type = type, .id = id};
    connection->references++;
    return frame;
}

static void frame_close(void *data)
{
    struct frame *frame = data;
    release(frame->connection);
    buf_close(&frame->header);
    buf_close(&frame->payload);
    free(frame);
}

static bool is_open(const struct connection *connection)
{
    return connection->link != NULL && sim_loop_is_alive(connection->loop);
}

/* ---- arrival at the client ---- */

static void receive(struct loop_call *post)
{
    struct frame *frame = (struct frame *)post;
    struct rpc_link *link = frame->connection->link;
    if (link != NULL && frame->state == LOST) {
        rpc_link_close(link);
        link->handlers->on_lost(link->data, TG_CLOSED, "connection reset by peer");
    } else if (link != NULL && frame->type == HANDSHAKE) {
        link->up = true;
        link->handlers->on_up(link->data);
    } else if (link != NULL) {
        uint8_t text[RPC_FRAME_TEXT_BYTES_MAX];
        const struct rpc_frame response = {.flags = RPC_FRAME_REPLY,
                                           .type = frame->type,
                                           .id = frame->id,
                                           .err = frame->err,
                                           .text =
                                               rpc_error_encode(frame->err, &frame->message, text),
                                           .header = buf_slice(&frame->header),
                                           .payload = buf_slice(&frame->payload)};
        link->received_ms = loop_now_ms(link->loop);
        link->handlers->on_frame(link->data, &response, NULL);
        if (frame->err == 0)
            sim_tap_delivered(frame->connection->client, frame->type, response.header);
    }
    frame_close(frame);
}

static void post_to_client(void *data)
{
    struct frame *frame = data;
    frame->post.run = receive;
    if (is_open(frame->connection))
        loop_post(frame->connection->loop, &frame->post);
    else
        frame_close(frame);
}

/* Ends the frame's direction of the connection. */
static void reset(struct frame *frame)
{
    struct sim_net *net = frame->connection->client->net;
    frame->connection->broken[frame->direction] = true;
    frame->state = LOST;
    if (!is_open(frame->connection)) {
        frame_close(frame);
        return;
    }
    bool silent = !net->settling && sim_world_chance(&net->world, SILENT_PERMILLE);
    const uint64_t us = sim_net_delay_us(net, frame->connection->server,
                                         sim_node(frame->connection->client->node - 1));
    sim_world_after(&net->world, us + (silent ? sim_world_below(&net->world, SILENCE_US_MAX) : 0),
                    post_to_client, frame, frame_close);
}

/* ---- arrival at the server; the request's frame becomes that of the response ---- */

static void send_frame(struct frame *frame, enum direction direction, uint64_t delay_us);

static void respond(void *data, const struct rpc_reply *reply)
{
    struct frame *request = data;
    if (reply == NULL) {
        reset(request);
        return;
    }
    struct frame *frame = frame_open(request->connection, request->type, request->id);
    frame->err = reply->err;
    frame->message = *RPC_ERRMSG(reply);
    buf_append(&frame->header, reply->header.data, reply->header.len);
    buf_append(&frame->payload, reply->payload.data, reply->payload.len);
    frame_close(request);
    struct sim_participant *client = frame->connection->client;
    bool taps = frame->err == 0 && is_open(frame->connection);
    send_frame(frame, TO_CLIENT, taps ? sim_tap_incoming(client, frame->type, &frame->header) : 0);
}

static void on_coordinator_done(void *data, int err, const struct tg_errmsg *message,
                                struct slice header)
{
    const struct connection *connection = ((struct frame *)data)->connection;
    const struct rpc_reply reply = {
        .err = err, .header = header, .message = message->text, .error = message};
    respond(data, sim_coordinator_is_up(connection->client->coordinators[connection->server])
                      ? &reply
                      : NULL);
}

static void serve(struct frame *frame)
{
    const struct sim_participant *client = frame->connection->client;
    const int server = frame->connection->server;
    struct sim_participant *peer =
        server >= SIM_COORDINATORS ? &client->all[server - SIM_COORDINATORS] : NULL;
    if (peer != NULL ? !peer->up : !sim_coordinator_is_up(client->coordinators[server]))
        reset(frame);
    else if (frame->type == HANDSHAKE)
        send_frame(frame, TO_CLIENT, 0);
    else if (peer != NULL)
        sim_rpc_serve(peer, frame->type, buf_slice(&frame->header), buf_slice(&frame->payload),
                      respond, frame);
    else
        sim_coordinator_call(client->coordinators[server], frame->type, buf_slice(&frame->header),
                             on_coordinator_done, frame);
}

/* ---- the network ---- */

static void drain(struct connection *connection, enum direction direction)
{
    struct frame *frame;
    connection->references++;
    while ((frame = connection->queues[direction]) != NULL && frame->state != IN_FLIGHT) {
        DL_DELETE(connection->queues[direction], frame);
        if (connection->broken[direction])
            frame_close(frame);
        else if (frame->state == LOST)
            reset(frame);
        else if (direction == TO_SERVER)
            serve(frame);
        else
            post_to_client(frame);
    }
    release(connection);
}

static void on_arrival(void *data)
{
    struct frame *frame = data;
    frame->state = ARRIVED;
    drain(frame->connection, frame->direction);
}

static void transmit(void *data);

static void on_drop(void *data)
{
    struct frame *frame = data;
    struct sim_world *world = &frame->connection->client->net->world;
    if (is_open(frame->connection) && sim_world_chance(world, RESEND_PERMILLE)) {
        sim_world_after(world, sim_world_below(world, RESEND_US_MAX), transmit, frame, on_drop);
        return;
    }
    frame->state = LOST;
    /* At the end of a run, the frames behind it must not reach their server any more. */
    frame->connection->broken[frame->direction] |= !is_open(frame->connection);
    drain(frame->connection, frame->direction);
}

static void transmit(void *data)
{
    struct frame *frame = data;
    const struct sim_participant *client = frame->connection->client;
    const int ends[2] = {sim_node(client->node - 1), frame->connection->server};
    sim_net_send(client->net, ends[frame->direction], ends[!frame->direction], on_arrival, frame,
                 on_drop);
}

static void send_frame(struct frame *frame, enum direction direction, uint64_t delay_us)
{
    struct connection *connection = frame->connection;
    if (!is_open(connection) || delay_us == SIM_TAP_NEVER) {
        frame_close(frame);
        return;
    }
    frame->direction = direction;
    frame->state = IN_FLIGHT;
    DL_APPEND(connection->queues[direction], frame);
    if (delay_us > 0)
        sim_world_after(&connection->client->net->world, delay_us, transmit, frame, on_drop);
    else
        transmit(frame);
}

/* ---- rpc_link.h, for the connecting side; stream.data is the connection ---- */

void rpc_link_init(struct rpc_link *link, struct loop *loop, const char *secret, bool accepting,
                   const struct rpc_link_handlers *handlers, void *data)
{
    (void)secret;
    TG_CHECK(!accepting);
    *link = (struct rpc_link){.loop = loop, .handlers = handlers, .data = data};
}

static int find_server(const struct sim_net *net, const char *address)
{
    struct coordinator_info info;
    char peer[ADDRESS_BYTES];
    for (unsigned i = 0; i < SIM_COORDINATORS; i++) {
        sim_coordinator_info(i, &info);
        if (strcmp(address, info.rpc) == 0)
            return (int)i;
    }
    for (unsigned i = 0; i < net->participant_count; i++)
        if (strcmp(address, sim_participant_address(&net->participants[i], peer)) == 0)
            return sim_node(i);
    TG_NOT_REACHED();
}

void rpc_link_connect(struct rpc_link *link, const char *address)
{
    struct connection *connection = tg_must_malloc(sizeof *connection);
    struct sim_participant *client = fiber_current_process()->data;
    *connection = (struct connection){.link = link,
                                      .loop = link->loop,
                                      .client = client,
                                      .server = find_server(client->net, address),
                                      .references = 1};
    link->stream.data = connection;
    send_frame(frame_open(connection, HANDSHAKE, 0), TO_SERVER, 0);
}

/* Sends a second copy, which may arrive in any order, as after a retry on another connection. */
static void repeat(const struct frame *frame)
{
    const struct sim_participant *client = frame->connection->client;
    struct buf header = BUF_INIT, payload = BUF_INIT;
    buf_append(&header, frame->header.data, frame->header.len);
    buf_append(&payload, frame->payload.data, frame->payload.len);
    sim_rpc_call(client->net, sim_node(client->node - 1),
                 &client->all[frame->connection->server - SIM_COORDINATORS], frame->type, &header,
                 &payload, REPEAT_US, NULL, NULL);
}

static void ignore_response(void *data, int err, const struct tg_errmsg *message,
                            struct slice header)
{
    (void)data, (void)err, (void)message, (void)header;
}

static void serve_late(void *data)
{
    struct frame *frame = data;
    struct sim_coordinator **coordinators = frame->connection->client->coordinators;
    for (unsigned i = 0; i < SIM_COORDINATORS; i++)
        if (sim_coordinator_is_up(coordinators[i]) && sim_coordinator_is_leader(coordinators[i]))
            sim_coordinator_call(coordinators[i], frame->type, buf_slice(&frame->header),
                                 ignore_response, NULL);
    frame_close(frame);
}

/* A copy of a LOAD reaches some leader later: before or after a retry, the end of its lease, a restart of
 * its sender or its eviction. Returns true if the original is to be lost. */
static bool hold_back(const struct frame *frame)
{
    struct sim_net *net = frame->connection->client->net;
    if (frame->type != MSG_LOAD || !net->options->load_leases || net->settling ||
        !sim_world_chance(&net->world, LATE_PERMILLE))
        return false;
    struct frame *copy = frame_open(frame->connection, frame->type, frame->id);
    buf_append(&copy->header, frame->header.data, frame->header.len);
    sim_world_after(&net->world, sim_world_below(&net->world, LATE_US_MAX), serve_late, copy,
                    frame_close);
    net->result->late_loads++;
    return sim_world_below(&net->world, 2) == 0;
}

void rpc_link_send(struct rpc_link *link, struct rpc_frame *request, struct buf *header,
                   struct buf *payload)
{
    struct connection *connection = link->stream.data;
    struct sim_net *net = connection->client->net;
    struct frame *frame = frame_open(connection, request->type, request->id);
    /* The caller's buffers may be charged to an account, which a frame can outlive. */
    buf_append(&frame->header, header->data, header->len);
    buf_append(&frame->payload, payload->data, payload->len);
    buf_close(header);
    buf_close(payload);
    sim_tap_outgoing(connection->client, frame->type, &frame->header);
    if (connection->server >= SIM_COORDINATORS &&
        sim_world_chance(&net->world, net->repeat_permille))
        repeat(frame);
    send_frame(frame, TO_SERVER, hold_back(frame) ? SIM_TAP_NEVER : 0);
}

static void on_closed(struct loop_call *post)
{
    struct rpc_link *link = post->data;
    release(link->stream.data);
    link->handlers->on_closed(link->data);
}

void rpc_link_close(struct rpc_link *link)
{
    struct connection *connection = link->stream.data;
    if (link->closing)
        return;
    link->closing = true;
    link->up = false;
    connection->link = NULL;
    connection->closed = (struct loop_call){.run = on_closed, .data = link};
    loop_post(link->loop, &connection->closed);
}
