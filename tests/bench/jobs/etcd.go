package main

import (
	"context"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// Plain reads and lists are serializable, which is what ZooKeeper promises, unless -linearizable is given.
type etcdClient struct {
	*etcd.Client
	session *concurrency.Session
}

var ctx = context.Background()

func connectEtcd(address string) client {
	c := must(etcd.New(etcd.Config{Endpoints: []string{address}, TLS: tlsConfig()}))
	return etcdClient{c, must(concurrency.NewSession(c))}
}

func (c etcdClient) putIf(guard string, version int, path string, data []byte) bool {
	condition := etcd.Compare(etcd.Version(guard), "=", version)
	return must(c.Txn(ctx).If(condition).Then(etcd.OpPut(path, string(data))).Commit()).Succeeded
}

func (c etcdClient) create(path string, data []byte) bool { return c.putIf(path, 0, path, data) }

func (c etcdClient) get(path string, isCurrent bool) []byte {
	if isCurrent || *linearizable {
		return must(c.Get(ctx, path)).Kvs[0].Value
	}
	return must(c.Get(ctx, path, etcd.WithSerializable())).Kvs[0].Value
}

func (c etcdClient) set(path string, data []byte) { must(c.Put(ctx, path, string(data))) }

func (c etcdClient) guardedSet(guard, path string, data []byte) {
	check(c.putIf(guard, 1, path, data), "the guard has changed")
}

func (c etcdClient) keys(path string) *etcd.GetResponse {
	options := []etcd.OpOption{etcd.WithPrefix(), etcd.WithKeysOnly()}
	if !*linearizable {
		options = append(options, etcd.WithSerializable())
	}
	return must(c.Get(ctx, path+"/", options...))
}

func (c etcdClient) list(path string) int { return len(c.keys(path).Kvs) }

func (c etcdClient) locked(path string, work func()) {
	lock := concurrency.NewMutex(c.session, path)
	must(0, lock.Lock(ctx))
	work()
	must(0, lock.Unlock(ctx))
}

func (c etcdClient) join(group, name string, size int) {
	must(c.Put(ctx, group+"/"+name, string(small), etcd.WithLease(c.session.Lease())))
	listed := c.keys(group)
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	changes := c.Watch(watching, group+"/", etcd.WithPrefix(), etcd.WithRev(listed.Header.Revision+1))
	for seen := len(listed.Kvs); seen < size; {
		change := <-changes
		seen += len(must(change.Events, change.Err()))
	}
}

func (c etcdClient) close() {
	must(0, c.session.Close())
	c.Close()
}
