// The queue `jobs` of a kraft-node, over HTTP.
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../common/orders.h"
#include "broker.h"

enum { HEAD_BYTES = 128, BODY_BYTES = BATCH_LIMIT * 2 * JOB_BYTES };

struct connection {
    int socket;
    // A request's head is written before its body.
    char request[HEAD_BYTES + BODY_BYTES];
    char *end;
    // How many jobs the request lists.
    unsigned listed;
    char answer[BODY_BYTES];
};

static void *open_connection(int port, bool is_worker, unsigned batch) {
    (void)is_worker, (void)batch;
    struct connection *connection = malloc(sizeof *connection);
    if (!connection) fail("no memory");
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    connection->socket = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(connection->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (connect(connection->socket, (void *)&address, sizeof address) != 0) fail("can't connect");
    return connection;
}

static void begin(struct connection *connection, const char *text) {
    connection->end = stpcpy(connection->request + HEAD_BYTES, text);
}

static void end_list(struct connection *connection) {
    connection->end = stpcpy(connection->end - 1, "]}");
}

// Sends the body that has been written, and returns that of the answer.
static const char *post(struct connection *connection, const char *path) {
    char head[HEAD_BYTES], *body = connection->request + HEAD_BYTES, *answer = connection->answer;
    int size = sprintf(
        head, "POST /v1/%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %td\r\n\r\n", path,
        connection->end - body);
    char *start = memcpy(body - size, head, size);
    if (write(connection->socket, start, connection->end - start) != connection->end - start)
        fail("can't send");
    for (ssize_t count = 0;;) {
        ssize_t more = read(connection->socket, answer + count, BODY_BYTES - 1 - count);
        if (more <= 0) fail("the connection is lost");
        answer[count += more] = 0;
        const char *blank = strstr(answer, "\r\n\r\n");
        const char *length = strcasestr(answer, "content-length:");
        if (!blank || !length || answer + count < blank + 4 + atol(length + 15)) continue;
        if (strncmp(answer + 9, "200", 3) != 0) fail("%s: status %.3s", path, answer + 9);
        return blank + 4;
    }
}

static void enqueue_jobs(struct connection *connection, unsigned count, bool some_fail) {
    begin(connection, "{\"jobs\":[");
    for (unsigned number = 0; number < count; number++) {
        char *text = stpcpy(connection->end, "{\"payload\":\"");
        memset(text, some_fail && number % 10 == 0 ? 'f' : 'x', JOB_BYTES - 2);
        connection->end = stpcpy(text + JOB_BYTES - 2, "\"},");
    }
    end_list(connection);
    post(connection, "queues/jobs/enqueue");
}

static void enqueue(void *connection, unsigned count) { enqueue_jobs(connection, count, false); }

static void enqueue_failing(void *connection, unsigned count) {
    enqueue_jobs(connection, count, true);
}

// Appends the text that follows `name` in `json`, with its closing quote. Returns what is left.
static const char *copy_field(struct connection *connection, const char *json, const char *name) {
    const char *start = strstr(json, name) + strlen(name), *end = strchr(start, '"') + 1;
    connection->end = mempcpy(connection->end, start, end - start);
    return end;
}

static const char *request_jobs(struct connection *connection, unsigned limit) {
    char body[64];
    sprintf(body, "{\"max_jobs\":%u,\"wait_ms\":20000}", limit);
    begin(connection, body);
    return post(connection, "queues/jobs/lease");
}

// Writes the body of an ack or nack for the jobs whose payload begins with `letter`. Counts them.
static unsigned list_jobs(struct connection *connection, const char *json, char letter) {
    begin(connection, "{\"jobs\":[");
    unsigned count = 0;
    while ((json = strstr(json, "\"id\":\""))) {
        if (strstr(json, "\"payload\":\"")[11] != letter) {
            json++;
            continue;
        }
        connection->end = stpcpy(connection->end, "{\"job_id\":\"");
        json = copy_field(connection, json, "\"id\":\"");
        connection->end = stpcpy(connection->end, ",\"lease_id\":\"");
        json = copy_field(connection, json, "\"lease_id\":\"");
        connection->end = stpcpy(connection->end, "},");
        count++;
    }
    end_list(connection);
    return connection->listed = count;
}

// Also writes the body of the ack.
static unsigned lease(void *connection, unsigned limit) {
    return list_jobs(connection, request_jobs(connection, limit), 'x');
}

static unsigned lease_failing(void *context, unsigned limit) {
    struct connection *connection = context;
    // The nack's answer overwrites that of the lease.
    char *json = strdup(request_jobs(connection, limit));
    if (!json) fail("no memory");
    unsigned count = 0;
    for (const char *rest = json; (rest = strstr(rest, "\"tries\":2")); rest++) count++;
    if (list_jobs(connection, json, 'f') > 0) post(connection, "nack");
    count += list_jobs(connection, json, 'x');
    free(json);
    return count;
}

static void ack(void *context) {
    struct connection *connection = context;
    if (connection->listed > 0) post(connection, "ack");
}

const struct broker kraft_broker = {open_connection, enqueue, lease, ack};
const struct broker failing_broker = {open_connection, enqueue_failing, lease_failing, ack};
