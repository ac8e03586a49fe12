// Producers and workers of one queue.
//
//   queue-load kraft|failing|amqp PORT THREADS BATCH
//
// THREADS of each kind. With a BATCH of 1 there is one job at a time: 5 ms after its ack comes the
// next, and the latencies are those from its enqueue to the worker. common/orders.h tells what is
// said to it.
#include <signal.h>
#include <string.h>

#include "../common/orders.h"
#include "broker.h"

static const struct broker *broker;
static unsigned batch;
// Producers wait while so many jobs aren't acked.
static uint64_t backlog_limit;

static uv_mutex_t lock;
static uv_cond_t changed;
static bool is_running;
static uint64_t enqueued, acked, last_enqueue;
static struct latencies latencies;

static void produce(void *connection) {
    while (true) {
        uv_mutex_lock(&lock);
        while (!is_running || enqueued >= acked + backlog_limit) uv_cond_wait(&changed, &lock);
        enqueued += batch;
        uv_mutex_unlock(&lock);
        if (batch == 1) uv_sleep(5);
        uv_mutex_lock(&lock);
        last_enqueue = uv_hrtime();
        uv_mutex_unlock(&lock);
        broker->enqueue(connection, batch);
    }
}

static void work(void *connection) {
    while (true) {
        unsigned count = broker->lease(connection, batch);
        uint64_t now = uv_hrtime();
        if (count == 0) continue;
        broker->ack(connection);
        uv_mutex_lock(&lock);
        if (batch == 1) latencies_record(&latencies, now - last_enqueue);
        acked += count;
        uv_cond_broadcast(&changed);
        uv_mutex_unlock(&lock);
    }
}

static void on_order(const char *word, void *context) {
    (void)context;
    uv_mutex_lock(&lock);
    if (strcmp(word, "mark") != 0) is_running = strcmp(word, "load") == 0;
    uv_cond_broadcast(&changed);
    while (!is_running && acked < enqueued) uv_cond_wait(&changed, &lock);
    if (strcmp(word, "load") != 0)
        answer_mark(
            &latencies, "\"enqueued\": %llu, \"acked\": %llu", (unsigned long long)enqueued,
            (unsigned long long)acked);
    uv_mutex_unlock(&lock);
}

int main(int count, char **arguments) {
    if (count != 5) fail("usage: queue-load kraft|failing|amqp PORT THREADS BATCH");
    signal(SIGPIPE, SIG_IGN);
    broker = strcmp(arguments[1], "amqp") == 0 ? &amqp_broker : &kraft_broker;
    if (strcmp(arguments[1], "failing") == 0) broker = &failing_broker;
    int port = (int)number_argument(arguments[2], 1, 65535);
    unsigned threads = (unsigned)number_argument(arguments[3], 1, 256);
    batch = (unsigned)number_argument(arguments[4], 1, BATCH_LIMIT);
    backlog_limit = batch == 1 ? 1 : 4 * threads * batch;
    uv_mutex_init(&lock);
    uv_cond_init(&changed);
    for (unsigned number = 0; number < 2 * threads; number++) {
        uv_thread_t thread;
        bool is_worker = number >= threads;
        uv_thread_create(&thread, is_worker ? work : produce, broker->open(port, is_worker, batch));
    }
    static struct orders orders = {.on_order = on_order};
    orders_start(&orders, uv_default_loop());
    announce("ready");
    return uv_run(uv_default_loop(), UV_RUN_DEFAULT);
}
