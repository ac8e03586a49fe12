# From the root of the repository:
#
#   docker build -f Examples/Deployment/Dockerfile -t kraft-node .
#
# Both images must be of the same distribution, because the executable uses its C library.
ARG BUILD_IMAGE=swift:6.3-bookworm
ARG RUN_IMAGE=debian:bookworm-slim

FROM ${BUILD_IMAGE} AS build
RUN apt-get update && apt-get install -y --no-install-recommends make
WORKDIR /source
COPY . .
# It installs the libraries that it needs.
RUN make release

FROM ${RUN_IMAGE}
RUN apt-get update \
    && apt-get install -y --no-install-recommends libuv1 \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 10001 kraft \
    && useradd --uid 10001 --gid kraft --home-dir /var/lib/kraft --shell /usr/sbin/nologin kraft \
    && install -d -o kraft -g kraft -m 0700 /var/lib/kraft
COPY --from=build /source/.build/kraft-node /usr/bin/kraft-node

# A number, so that Kubernetes can check that it isn't root.
USER 10001:10001
WORKDIR /var/lib/kraft
VOLUME /var/lib/kraft
# The HTTP port is open, so the node starts only with an admin token: see README.md. The peer port
# stays on loopback until --listen opens it.
ENV KRAFT_DATA_DIR=/var/lib/kraft/data KRAFT_HTTP=:8001
EXPOSE 7001 8001
ENTRYPOINT ["kraft-node"]
CMD ["run"]
