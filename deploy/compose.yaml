# Three members of the meta service and three nodes, for trying them out: connections are not encrypted.
#   docker compose -f deploy/compose.yaml up --detach
#   docker compose -f deploy/compose.yaml run --rm cli status
# The command and the Rust client connect to every process by its name, so they run inside of this network. Other gRPC
# clients on the host use the ports 7410 to 7412 of 127.0.0.1, Redis clients 7420 to 7422, and PostgreSQL clients 7430 to 7432.
# The project is called "deploy", after this folder. It has no `name`, because existing clusters would then start with empty
# volumes. Set COMPOSE_PROJECT_NAME=isotherm before the first start to keep it apart from other projects.
x-process: &process
  image: isotherm
  pull_policy: never
  # Unlike on-failure, this also starts the containers after a restart of Docker.
  restart: unless-stopped
  stop_grace_period: 5m

services:
  meta-1:
    <<: *process
    # Builds the image of all services.
    build: { context: .., dockerfile: deploy/docker/Dockerfile }
    command: meta --id 1 --listen 0.0.0.0:7400 --advertise meta-1:7400 --join 1=meta-1:7400,2=meta-2:7400,3=meta-3:7400 --insecure
    healthcheck:
      test: ["CMD", "/usr/bin/isotherm", "healthcheck", "127.0.0.1:8400"]
    volumes: ["meta-1:/data"]
  meta-2:
    <<: *process
    command: meta --id 2 --listen 0.0.0.0:7400 --advertise meta-2:7400 --join 1=meta-1:7400,2=meta-2:7400,3=meta-3:7400 --insecure
    healthcheck:
      test: ["CMD", "/usr/bin/isotherm", "healthcheck", "127.0.0.1:8400"]
    volumes: ["meta-2:/data"]
  meta-3:
    <<: *process
    command: meta --id 3 --listen 0.0.0.0:7400 --advertise meta-3:7400 --join 1=meta-1:7400,2=meta-2:7400,3=meta-3:7400 --insecure
    healthcheck:
      test: ["CMD", "/usr/bin/isotherm", "healthcheck", "127.0.0.1:8400"]
    volumes: ["meta-3:/data"]
  node-1:
    <<: *process
    command: node --listen 0.0.0.0:7410 --redis-listen 0.0.0.0:6379 --postgres-listen 0.0.0.0:5432 --advertise node-1:7410 --meta meta-1:7400,meta-2:7400,meta-3:7400 --insecure
    # gRPC, HTTP with the console, Redis and PostgreSQL, whose usual ports may be taken on the host.
    ports: ["127.0.0.1:7410:7410", "127.0.0.1:8410:8410", "127.0.0.1:7420:6379", "127.0.0.1:7430:5432"]
    # 2 GiB for each node. Otherwise each would size its caches for the whole machine.
    # No load balancer has to notice a stop.
    environment: &node { ISOTHERM_MEMORY_BYTES: "${ISOTHERM_MEMORY_BYTES:-2147483648}", ISOTHERM_STOP_DELAY: 0s }
    volumes: ["node-1:/data"]
  node-2:
    <<: *process
    command: node --listen 0.0.0.0:7410 --redis-listen 0.0.0.0:6379 --postgres-listen 0.0.0.0:5432 --advertise node-2:7410 --meta meta-1:7400,meta-2:7400,meta-3:7400 --insecure
    ports: ["127.0.0.1:7411:7410", "127.0.0.1:8411:8410", "127.0.0.1:7421:6379", "127.0.0.1:7431:5432"]
    environment: *node
    volumes: ["node-2:/data"]
  node-3:
    <<: *process
    command: node --listen 0.0.0.0:7410 --redis-listen 0.0.0.0:6379 --postgres-listen 0.0.0.0:5432 --advertise node-3:7410 --meta meta-1:7400,meta-2:7400,meta-3:7400 --insecure
    ports: ["127.0.0.1:7412:7410", "127.0.0.1:8412:8410", "127.0.0.1:7422:6379", "127.0.0.1:7432:5432"]
    environment: *node
    volumes: ["node-3:/data"]
  cli:
    image: isotherm
    pull_policy: never
    # Keeps `up` from starting it.
    profiles: [cli]
    # Otherwise it would run the cluster of the image.
    command: status
    environment: { ISOTHERM_META: "meta-1:7400,meta-2:7400,meta-3:7400" }
    healthcheck: { disable: true }

volumes:
  meta-1:
  meta-2:
  meta-3:
  node-1:
  node-2:
  node-3:
