# Build the images from a checkout:
#
#     docker build -f deploy/Dockerfile --target election-agent -t election-agent:1.3.0 .
#     docker build -f deploy/Dockerfile --target elector -t elector:1.3.0 .
#     docker build -f deploy/Dockerfile --target electctl -t electctl:1.3.0 .
FROM debian:12-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates git make
WORKDIR /src
COPY . .
RUN make install PREFIX=/usr DESTDIR=/out
RUN deploy/image-root.sh /images/election-agent /out/usr/bin/election-agent /usr/bin/sleep
RUN deploy/image-root.sh /images/elector /out/usr/bin/elector
RUN mkdir /images/empty

# Only the agent, its libraries, and `sleep` for the preStop hook. No shell or package manager.
FROM scratch AS election-agent
COPY --from=build /images/election-agent /
COPY --from=build --chown=65532:65532 /images/empty /var/lib/election-agent
USER 65532:65532
# Unlike EA_BIND, this leaves `monitor` and the admin port of `exec` on localhost.
ENV EA_DEFAULT_BIND=::
VOLUME /var/lib/election-agent
HEALTHCHECK --interval=10s --timeout=6s --start-period=15s CMD ["/usr/bin/election-agent", "--probe"]
ENTRYPOINT ["/usr/bin/election-agent"]

FROM scratch AS elector
COPY --from=build /images/elector /
USER 65532:65532
ENTRYPOINT ["/usr/bin/elector"]

# Base image for `electctl run` (see examples/run/Dockerfile), with a shell and apt-get.
# tzdata provides the time zones for --schedule and --once-per.
FROM debian:12-slim AS electctl
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates libhiredis0.14 libjansson4 libpq5 libssl3 libuv1 tzdata \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /out/usr/bin/electctl /usr/bin/
COPY --from=build /usr/share/doc/libxxhash-dev/copyright /usr/share/doc/libxxhash-dev/
COPY --from=build /usr/share/doc/node-llhttp/copyright /usr/share/doc/node-llhttp/
USER 65532:65532
ENTRYPOINT ["/usr/bin/electctl"]
