# Three members on one machine, without TLS or auth. The status page is at http://localhost:2379/.
name: quorate

x-member: &member
  image: localhost/quorate:0.10.0
  pull_policy: never
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  environment:
    ETCD_AUTO_JOIN: "true"
    ETCD_INITIAL_CLUSTER: infra0=http://infra0:2380,infra1=http://infra1:2380,infra2=http://infra2:2380
    ETCD_INITIAL_CLUSTER_TOKEN: compose
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380

services:
  infra0:
    <<: *member
    # Only if the image is missing.
    build: {context: ../../.., dockerfile: shell/daemon/packaging/Containerfile}
    command: -name infra0 -initial-advertise-peer-urls http://infra0:2380 -advertise-client-urls http://infra0:2379
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["infra0:/var/lib/quorate"]
  infra1:
    <<: *member
    command: -name infra1 -initial-advertise-peer-urls http://infra1:2380 -advertise-client-urls http://infra1:2379
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["infra1:/var/lib/quorate"]
  infra2:
    <<: *member
    command: -name infra2 -initial-advertise-peer-urls http://infra2:2380 -advertise-client-urls http://infra2:2379
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["infra2:/var/lib/quorate"]

volumes:
  infra0:
  infra1:
  infra2:
