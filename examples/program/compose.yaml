# An unmodified Level program in three containers, of which one runs it. See examples/program/README.md.
# Each needs 1 GiB besides the program's memory, so set no lower `mem_limit`: see docs/reference/limits.md#memory.
x-container: &container
  # Its entry point is the executable itself, since npx does not pass on SIGTERM.
  image: program:1
  # A write outside the volume fails, instead of going missing at a takeover.
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *container
  command:
    - run
    - /data/node
    - db1:3100,db2:3100,db3:3100
    - --secret-file=/secrets/secret
    - --token-file=/secrets/admin
    - --level=data=/data/level
    # Port 8000 of each container leads to port 8080 of the program, wherever that runs.
    - --forward=0.0.0.0:8000:8080
    - --
    - dynalite
    - --path=/data/level
    - --port=8080
  environment:
    # Set it in .env, to the id that `adopt` has printed.
    QUORUM_LEVEL_CLUSTER: ${QUORUM_LEVEL_CLUSTER:-}
    # Set it in .env too: s3://BUCKET/PREFIX, a folder that all three mount, or off.
    QUORUM_LEVEL_ARCHIVE: ${QUORUM_LEVEL_ARCHIVE:-}
  restart: unless-stopped
  # 30 s for the program, and then 60 s for the node and its archive. The default is 10 s.
  stop_grace_period: 90s
  healthcheck:
    # Not /activez, which fails on the standbys. The image has no curl.
    test: [CMD, node, -e, "fetch('http://127.0.0.1:9000/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 5s
    timeout: 5s
    start_period: 10m
  networks:
    # Other services reach the program at app:8000.
    default: { aliases: [app] }

# The directory is mounted, not its files: a container would not see a file that an editor has replaced.
x-secrets: &secrets ./secrets:/secrets:ro

# A node's name is its host name.
services:
  db1:
    <<: *node
    hostname: db1
    volumes: [db1:/data, *secrets]
    ports: ["127.0.0.1:8001:8000", "127.0.0.1:9001:9000"]
  db2:
    <<: *node
    hostname: db2
    volumes: [db2:/data, *secrets]
    ports: ["127.0.0.1:8002:8000", "127.0.0.1:9002:9000"]
  db3:
    <<: *node
    hostname: db3
    volumes: [db3:/data, *secrets]
    ports: ["127.0.0.1:8003:8000", "127.0.0.1:9003:9000"]

  # Runs once, by hand, with the volume and the name of db1. The profile keeps `up` from starting it.
  adopt:
    <<: *container
    profiles: [adopt]
    command: [adopt, /data/node, --name=db1, --level=data=/old/data]
    volumes: [db1:/data, ./data:/old/data, *secrets]

volumes:
  db1:
  db2:
  db3:
