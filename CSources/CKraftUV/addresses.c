#include "CKraftUV.h"

#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <unistd.h>

int kraft_uv_address_parse(const char *host, uint16_t port, struct sockaddr_storage *out) {
    memset(out, 0, sizeof *out);
    if (uv_ip4_addr(host, port, (struct sockaddr_in *)out) == 0) return 0;
    return uv_ip6_addr(host, port, (struct sockaddr_in6 *)out);
}

int kraft_listen(const struct sockaddr_storage *address) {
    socklen_t length =
        address->ss_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
    int on = 1;
    int file = socket(address->ss_family, SOCK_STREAM, 0);
    if (file < 0) return -errno;
    if (setsockopt(file, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
        bind(file, (const struct sockaddr *)address, length) == 0 && listen(file, 1) == 0) {
        return file;
    }
    int status = -errno;
    close(file);
    return status;
}

int kraft_uv_address_host(const struct sockaddr *address, char *host, size_t host_capacity) {
    switch (address->sa_family) {
    case AF_INET: return uv_ip4_name((const struct sockaddr_in *)address, host, host_capacity);
    case AF_INET6: return uv_ip6_name((const struct sockaddr_in6 *)address, host, host_capacity);
    default: return UV_EAFNOSUPPORT;
    }
}

int kraft_uv_address_of(
    uv_tcp_t *tcp, int is_peer, char *host, size_t host_capacity, uint16_t *port) {
    struct sockaddr_storage address;
    int length = sizeof address;
    int status = (is_peer ? uv_tcp_getpeername : uv_tcp_getsockname)(
        tcp, (struct sockaddr *)&address, &length);
    if (status != 0) return status;
    *port = ntohs(
        address.ss_family == AF_INET6 ? ((const struct sockaddr_in6 *)&address)->sin6_port
                                      : ((const struct sockaddr_in *)&address)->sin_port);
    return kraft_uv_address_host(kraft_uv_sockaddr(&address), host, host_capacity);
}
