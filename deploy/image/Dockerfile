# From the root of the repository:
#   docker build -f deploy/image/Dockerfile -t narad .
FROM --platform=$BUILDPLATFORM docker.io/library/golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# The files that .dockerignore leaves out must not mark the build as modified.
RUN [ ! -d .git ] || git ls-files -z --deleted -- ':!client' ':!cmd' ':!internal' | git update-index -z --skip-worktree --stdin
ARG TARGETARCH
ARG RELEASE
RUN GOFLAGS=-trimpath GOARCH=$TARGETARCH deploy/image/rootfs.sh /rootfs "$RELEASE"

FROM scratch
LABEL org.opencontainers.image.title="Narad"
LABEL org.opencontainers.image.source="https://github.com/narad-mq/narad"
COPY --from=build /rootfs /
ENV PATH=/usr/local/bin
ENV NARAD_DATA_DIR=/var/lib/narad
USER 10001:10001
VOLUME /var/lib/narad
EXPOSE 7942/tcp 7942/udp 7943/tcp 9100/tcp 6060/tcp
HEALTHCHECK --interval=10s --timeout=5s --start-period=1m CMD ["narad", "server", "health"]
ENTRYPOINT ["narad"]
CMD ["serve"]
