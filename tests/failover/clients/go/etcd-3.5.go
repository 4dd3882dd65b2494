// Selects the client of etcd 3.5. Each release has its own import path.
package main

import clientv3 "go.etcd.io/etcd/client/v3"

type client = clientv3.Client
type config = clientv3.Config

var connect = clientv3.New
