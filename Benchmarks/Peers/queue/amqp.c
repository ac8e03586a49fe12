// The quorum queue `jobs` of RabbitMQ, with persistent messages, confirms and acks.
#include <amqp.h>
#include <amqp_tcp_socket.h>
#include <stdlib.h>
#include <string.h>

#include "../common/orders.h"
#include "broker.h"

enum { CHANNEL = 1 };

struct connection {
    amqp_connection_state_t state;
    uint64_t last_tag;
};

static void check(struct connection *connection, const char *what) {
    if (amqp_get_rpc_reply(connection->state).reply_type != AMQP_RESPONSE_NORMAL)
        fail("%s is refused", what);
}

static void *open_connection(int port, bool is_worker, unsigned batch) {
    struct connection *connection = calloc(1, sizeof *connection);
    if (!connection) fail("no memory");
    amqp_connection_state_t state = connection->state = amqp_new_connection();
    if (amqp_socket_open(amqp_tcp_socket_new(state), "127.0.0.1", port) != 0) fail("can't connect");
    amqp_login(state, "/", 0, 131072, 0, AMQP_SASL_METHOD_PLAIN, "guest", "guest");
    amqp_channel_open(state, CHANNEL);
    check(connection, "the channel");
    amqp_bytes_t name = amqp_cstring_bytes("jobs");
    amqp_table_entry_t type = {
        amqp_cstring_bytes("x-queue-type"),
        {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = amqp_cstring_bytes("quorum")}};
    amqp_queue_declare(state, CHANNEL, name, 0, 1, 0, 0, (amqp_table_t){1, &type});
    check(connection, "the queue");
    if (is_worker) {
        // The next batch is on its way while one is acked.
        amqp_basic_qos(state, CHANNEL, 0, 2 * batch, 0);
        amqp_basic_consume(state, CHANNEL, name, amqp_empty_bytes, 0, 0, 0, amqp_empty_table);
    } else {
        amqp_confirm_select(state, CHANNEL);
    }
    check(connection, "the channel's mode");
    return connection;
}

static void enqueue(void *context, unsigned count) {
    struct connection *connection = context;
    char payload[JOB_BYTES];
    memset(payload, 'x', sizeof payload);
    amqp_basic_properties_t persistent = {
        ._flags = AMQP_BASIC_DELIVERY_MODE_FLAG, .delivery_mode = AMQP_DELIVERY_PERSISTENT};
    for (unsigned number = 0; number < count; number++, connection->last_tag++) {
        if (amqp_basic_publish(
                connection->state, CHANNEL, amqp_empty_bytes, amqp_cstring_bytes("jobs"), 0, 0,
                &persistent, (amqp_bytes_t){sizeof payload, payload})
            != 0)
            fail("can't publish");
    }
    for (uint64_t confirmed = 0; confirmed < connection->last_tag;) {
        amqp_frame_t frame;
        if (amqp_simple_wait_frame(connection->state, &frame) != 0
            || frame.frame_type != AMQP_FRAME_METHOD
            || frame.payload.method.id != AMQP_BASIC_ACK_METHOD)
            fail("a message isn't confirmed");
        confirmed = ((amqp_basic_ack_t *)frame.payload.method.decoded)->delivery_tag;
    }
    amqp_maybe_release_buffers(connection->state);
}

static unsigned lease(void *context, unsigned limit) {
    struct connection *connection = context;
    unsigned count = 0;
    for (amqp_envelope_t envelope; count < limit; count++) {
        amqp_maybe_release_buffers(connection->state);
        struct timeval wait = {count == 0 ? 20 : 0, 0};
        amqp_rpc_reply_t reply = amqp_consume_message(connection->state, &envelope, &wait, 0);
        if (reply.reply_type != AMQP_RESPONSE_NORMAL) {
            if (reply.library_error != AMQP_STATUS_TIMEOUT) fail("can't consume");
            break;
        }
        connection->last_tag = envelope.delivery_tag;
        amqp_destroy_envelope(&envelope);
    }
    return count;
}

static void ack(void *context) {
    struct connection *connection = context;
    if (amqp_basic_ack(connection->state, CHANNEL, connection->last_tag, 1) != 0) fail("can't ack");
}

const struct broker amqp_broker = {open_connection, enqueue, lease, ack};
