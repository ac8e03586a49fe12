// What the load needs of a queue. Each thread has a connection of its own, and its calls block.
#ifndef PEERS_BROKER_H
#define PEERS_BROKER_H

#include <stdbool.h>

enum { JOB_BYTES = 256, BATCH_LIMIT = 1000 };

struct broker {
    void *(*open)(int port, bool is_worker, unsigned batch);
    // Returns when the jobs are durable.
    void (*enqueue)(void *connection, unsigned count);
    // Waits for jobs. Returns how many it has got: up to `limit`, and perhaps none.
    unsigned (*lease)(void *connection, unsigned limit);
    // Acks the jobs of the last lease.
    void (*ack)(void *connection);
};

// With `failing_broker`, every tenth job of a batch fails all its tries. Its `lease` nacks these,
// and counts one only when it is dead.
extern const struct broker kraft_broker, failing_broker, amqp_broker;

#endif
