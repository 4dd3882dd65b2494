"""Makes calls with grpcio, Patroni's clients and urllib3. tests/failover/program.rs describes the input and the output."""
import functools
import logging
import os
import sys
import threading
import time

import etcd
import grpc
import urllib3
from patroni.dcs import etcd as v2, etcd3 as v3
from patroni.utils import Retry


class GrpcClient:
    # The key is the first field of both PutRequest and RangeRequest.
    REQUEST = b"\x0a\x03key"

    def __init__(self, policy, endpoints, timeout):
        # Without a local pool, a new channel would share the connections of the others.
        options = [("grpc.lb_policy_name", policy), ("grpc.use_local_subchannel_pool", 1)]
        self.channel = grpc.insecure_channel("ipv4:" + ",".join(endpoints), options)
        self.timeout = timeout

    def call(self, is_write):
        method = "/etcdserverpb.KV/" + ("Put" if is_write else "Range")
        self.channel.unary_unary(method)(self.REQUEST, timeout=self.timeout)

    def close(self):
        self.channel.close()


class HttpClient:
    """Uses the JSON gateway, and leaves all retries to the balancer."""

    def __init__(self, endpoints, timeout):
        self.pool = urllib3.connection_from_url("http://" + endpoints[0], timeout=timeout, retries=False)

    def call(self, is_write):
        response = self.pool.request("POST", "/v3/kv/" + ("put" if is_write else "range"), json={"key": "a2V5"})
        if response.status != 200:
            raise OSError(f"{response.status} {response.data.decode()}")

    def close(self):
        self.pool.close()


class SortedDiscovery:
    """Patroni asks the members for the member list in hash order, which would favor one of the two clusters.

    So a new client asks the affected member first, and a client that has failed over asks it last. If both asked it first,
    three timeouts would use up the deadline with either server.
    """

    def _get_machines_list(self, machines_cache):
        is_started = bool(self._machines_cache)
        return super()._get_machines_list(sorted(machines_cache, reverse=is_started))


class PatroniClient:
    """Creates Patroni's client and retries its calls, with the settings of Patroni's AbstractEtcd."""

    START_RETRY_SECONDS = 5
    RESOLVER = v2.DnsCachingResolver()

    def __init__(self, endpoints, timeout):
        host, port = endpoints[0].split(":")
        self.config = {
            "hosts": ["http://" + endpoint for endpoint in endpoints],
            # The client begins at this member, instead of a random one.
            "host": host,
            "port": int(port),
            # Otherwise, a client with one endpoint would discover the others.
            "use_proxies": len(endpoints) == 1,
            "retry_timeout": timeout,
        }
        self.timeout = timeout
        self.client = None
        # Patroni makes one call at a time.
        self.lock = threading.Lock()

    def call(self, is_write):
        deadline = time.monotonic() + self.timeout
        with self.lock:
            if time.monotonic() > deadline:
                raise TimeoutError("an earlier call has blocked the client")
            self.client = self.client or self.connect(deadline)
            retry = Retry(deadline=self.timeout, max_delay=1, max_tries=-1, retry_exceptions=self.RETRIED_ERRORS)
            retry(self.send, is_write, retry)

    def connect(self, deadline):
        while True:
            try:
                return self.Client(self.config, self.RESOLVER)
            except etcd.EtcdException:
                if time.monotonic() + self.START_RETRY_SECONDS > deadline:
                    raise
                time.sleep(self.START_RETRY_SECONDS)

    def close(self):
        if self.client:
            self.client.http.clear()


class PatroniV2Client(PatroniClient):
    RETRIED_ERRORS = (etcd.EtcdLeaderElectionInProgress, v2.EtcdRaftInternal)

    class Client(SortedDiscovery, v2.EtcdClient):
        pass

    def send(self, is_write, retry):
        if is_write:
            self.client.write("/key", "value", retry=retry)
        else:
            self.client.read("/key", retry=retry)


class PatroniV3Client(PatroniClient):
    RETRIED_ERRORS = (v3.DeadlineExceeded, v3.FailedPrecondition)

    class Client(SortedDiscovery, v3.Etcd3Client):
        pass

    def send(self, is_write, retry):
        if is_write:
            self.client.put("key", "value", retry=retry)
        else:
            self.client.prefix("key", retry=retry)


KINDS = {
    "round_robin": functools.partial(GrpcClient, "round_robin"),
    "pick_first": functools.partial(GrpcClient, "pick_first"),
    "http": HttpClient,
    "patroni_v2": PatroniV2Client,
    "patroni_v3": PatroniV3Client,
}


def report_call(call_id, client, lifetime, operation):
    try:
        client.call(operation == "put")
        result = "ok"
    except grpc.RpcError as error:
        result = f"{error.code().name}: {error.details()}"
    except Exception as error:
        result = f"{type(error).__name__}: {error}"
    # A single write keeps the lines of the threads apart.
    os.write(sys.stdout.fileno(), f"{call_id} {' '.join(result.split())}\n".encode())
    if lifetime == "new":
        client.close()


def main():
    logging.disable()
    kept = {}
    for line in sys.stdin:
        call_id, kind, lifetime, operation, seconds, endpoints = line.split()
        key = kind, lifetime, endpoints
        client = kept.get(key) or KINDS[kind](endpoints.split(","), int(seconds))
        if lifetime == "kept":
            kept[key] = client
        threading.Thread(target=report_call, args=(call_id, client, lifetime, operation), daemon=True).start()


main()
