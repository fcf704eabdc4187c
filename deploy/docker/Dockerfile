# One binary in an image without a shell. Build it from the root of the repository:
#   docker build -f deploy/docker/Dockerfile -t isotherm .
FROM rust:1.95-bookworm AS build
# Before the sources, so that an edit does not install them again.
RUN apt-get update && apt-get install --yes --no-install-recommends libclang-dev python3-venv redis-tools \
    && rustup component add llvm-tools
WORKDIR /src
COPY . .
# The caches keep RocksDB, the recorded profile and the compiled crates, so that an edit compiles only what it changes.
RUN --mount=type=cache,target=/root/.cache/isotherm,sharing=locked \
    --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    make dist && cp "$(make -s dist-binary)" /isotherm && mkdir /data

FROM gcr.io/distroless/cc-debian12:nonroot
COPY --from=build /isotherm /usr/bin/isotherm
COPY --from=build /src/LICENSE /src/NOTICE /usr/share/doc/isotherm/
# A new volume gets the owner of this directory.
COPY --from=build --chown=nonroot:nonroot /data /data
VOLUME /data
# The first is for `node` and `meta`, the second for `up`, and for `healthcheck` to find the certificates of `up`.
ENV ISOTHERM_DATA_DIR=/data ISOTHERM_DIR=/data
# Of a node: gRPC, HTTP, Redis with --redis-listen 0.0.0.0:6379, and PostgreSQL with --postgres-listen 0.0.0.0:5432.
EXPOSE 7410 8410 6379 5432
# Of a node, also of the first one of `up`; 127.0.0.1:8400 of a member of the meta service.
HEALTHCHECK --interval=10s --timeout=3s CMD ["/usr/bin/isotherm", "healthcheck", "127.0.0.1:8410"]
ENTRYPOINT ["/usr/bin/isotherm"]
# Without arguments the container runs a whole local cluster, for trying it out. Its certificates are in /data/certs.
CMD ["up", "--listen-all", "--secure", "--redis", "--postgres"]
