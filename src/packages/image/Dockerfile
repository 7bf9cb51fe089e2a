# Builds the image from source, with nothing but a container engine. Run one of these in the root of the checkout:
#
#     docker build -t ottla -f src/packages/image/Dockerfile .
#     podman build -t ottla -f src/packages/image/Dockerfile --format docker .
#
# With `--platform linux/arm64` or `--platform linux/amd64` it cross-compiles, so it needs no emulator.
ARG RUST_IMAGE=docker.io/library/rust:1.100.1-slim-bookworm

# Podman 4.3, and Docker without BuildKit, do not set BUILDPLATFORM here. On Arm, give that podman
# `--build-arg BUILDPLATFORM=linux/arm64`, and that Docker DOCKER_BUILDKIT=1.
FROM --platform=${BUILDPLATFORM:-linux/amd64} $RUST_IMAGE AS build
RUN apt-get -q update && apt-get -q install -y --no-install-recommends git python3 python3-pip
WORKDIR /ottla
COPY . .
ARG TARGETARCH
# The commit for `ottla --version`, where the checkout does not tell it, as in a worktree of git.
ARG OTTLA_COMMIT
# scripts/image decides what is in the image. Its archive has one layer.
RUN scripts/image ${TARGETARCH:+--arch "$TARGETARCH"} --output /tmp/image.tar \
    && mkdir /tmp/archive /image \
    && tar -xf /tmp/image.tar -C /tmp/archive \
    && tar -xzpf /tmp/archive/*.tar.gz -C /image \
    && rm -rf target .cache

FROM scratch
COPY --from=build /image/ /
# These lines repeat CONFIG of scripts/image, and `scripts/compat dockerfile` compares the two. Only the health check's
# --start-interval is left out, because podman 4 and Docker 24 refuse it.
USER 1000
WORKDIR /home/appuser
ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/opt/kafka/bin \
    COMPONENT=kafka \
    OTTLA_VOLUME=/var/lib/kafka/data \
    OTTLA_READY_FILE=/dev/shm/ottla.ready
EXPOSE 9092
VOLUME ["/etc/kafka/secrets", "/mnt/shared/config", "/var/lib/kafka/data"]
HEALTHCHECK --interval=5s --start-period=60s --retries=3 CMD ["/usr/lib/ottla/health"]
LABEL org.opencontainers.image.title=ottla org.opencontainers.image.version=0.1.0
ENTRYPOINT ["/usr/bin/tini", "-s", "--", "/usr/lib/ottla/entrypoint"]
CMD ["/etc/kafka/docker/run"]
