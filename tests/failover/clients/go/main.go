// Makes calls with etcd's Go client. tests/failover/program.rs describes the input and the output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"
)

func main() {
	kept := map[string]*client{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var id, kind, lifetime, operation, endpoints string
		var seconds time.Duration
		if _, err := fmt.Sscan(lines.Text(), &id, &kind, &lifetime, &operation, &seconds, &endpoints); err != nil {
			panic(err)
		}
		key := fmt.Sprint(lifetime, seconds, endpoints)
		etcd := kept[key]
		if etcd == nil {
			var err error
			// The client connects in the background, so this delays no other call.
			if etcd, err = connect(config{Endpoints: strings.Split(endpoints, ",")}); err != nil {
				panic(err)
			}
			if lifetime == "kept" {
				kept[key] = etcd
			}
		}
		go func() {
			if err := call(etcd, operation, seconds*time.Second); err != nil {
				fmt.Printf("%s %q\n", id, err)
			} else {
				fmt.Println(id, "ok")
			}
			if lifetime == "new" {
				etcd.Close()
			}
		}()
	}
}

func call(etcd *client, operation string, timeout time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if operation == "put" {
		_, err = etcd.Put(ctx, "key", "")
	} else {
		_, err = etcd.Get(ctx, "key")
	}
	return err
}
