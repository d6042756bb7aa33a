package etcd

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"net/url"
	"strings"
	"sync"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// world simulates hosts whose etcds start, bootstrap a cluster, join one and exit like real ones. The test fails if a
// second cluster is bootstrapped.
type world struct {
	t        *testing.T
	lock     sync.Mutex
	hosts    map[string]*worldHost // by address
	clusters map[uint64]*etcdtest.Cluster
}

type worldHost struct {
	*fake.Host
	name    string
	up      bool
	cluster uint64 // of its data; 0: none
}

func newWorld(t *testing.T, count int) *world {
	w := &world{t: t, hosts: map[string]*worldHost{}, clusters: map[uint64]*etcdtest.Cluster{}}
	for i := range count {
		h := &worldHost{Host: bareHost("3.5.16-4"), name: fmt.Sprintf("db%d", i+1)}
		w.hosts[fmt.Sprintf("10.0.0.%d", i+1)] = h
		h.Handle("*", "http://*", w.serve)
		h.OnJob(unit, func(verb string) error {
			switch strings.TrimSuffix(verb, "-no-block") {
			case "start", "restart":
				return w.start(h)
			case "stop":
				w.lock.Lock()
				defer w.lock.Unlock()
				w.stopEtcd(h)
			}
			return nil
		})
	}
	return w
}

// start does what systemd and etcd do.
func (w *world) start(h *worldHost) error {
	w.lock.Lock()
	defer w.lock.Unlock()
	if h.cluster == 0 {
		if h.Content("/run/pgrun/etcd-orders.start") == "" {
			return errors.New("assertion failed")
		}
		if !w.createData(h) {
			return nil // it exits, and systemd tries again
		}
	}
	h.up = true
	w.clusters[h.cluster].Start(h.name, w.peerURL(h))
	return nil
}

// createData gives a host its first data.
func (w *world) createData(h *worldHost) bool {
	var b bootstrap
	if err := yaml.Unmarshal([]byte(h.Content(configPath)), &b); err != nil {
		w.t.Error(err)
	}
	id := hashString(b.Cluster)
	if b.State == stateExisting {
		if id = w.clusterAwaiting(h); id == 0 {
			return false
		}
	}
	if w.clusters[id] == nil {
		c := etcdtest.New()
		c.ID = id
		for part := range strings.SplitSeq(b.Cluster, ",") {
			_, peer, _ := strings.Cut(part, "=")
			c.Members = append(c.Members, &etcdtest.Member{Member: api.Member{ID: hashString(peer), PeerURLs: []string{peer}}})
		}
		w.clusters[id] = c
	}
	mine := w.clusters[id].At(w.peerURL(h))
	if mine == nil || mine.Started() {
		w.t.Errorf("%s starts without data in a cluster that knows it", h.name)
		return false
	}
	h.cluster = id
	h.Put(walPath, walHead(mine.ID, id))
	if len(w.clusters) > 1 {
		w.t.Errorf("%s founds a second cluster: %s", h.name, b.Cluster)
	}
	return true
}

// clusterAwaiting returns the cluster that waits for a host, 0 if none does.
func (w *world) clusterAwaiting(h *worldHost) uint64 {
	for _, other := range w.hosts {
		if other.up && w.clusters[other.cluster].At(w.peerURL(h)) != nil {
			return other.cluster
		}
	}
	return 0
}

// stopEtcd stops a host's etcd.
func (w *world) stopEtcd(h *worldHost) {
	h.up = false
	if c := w.clusters[h.cluster]; c != nil {
		c.At(w.peerURL(h)).Up = false
	}
}

func (w *world) hasQuorum(id uint64) bool { return id != 0 && w.clusters[id].Quorum() }

func (w *world) peerURL(h *worldHost) string { return "http://10.0.0." + h.name[2:] + ":2380" }

func (w *world) serve(r modules.Request) (*modules.Response, error) {
	u, err := url.Parse(r.URL)
	if err != nil {
		return nil, err
	}
	w.lock.Lock()
	h := w.hosts[u.Hostname()]
	up, id := h.up, h.cluster
	w.lock.Unlock()
	if !up {
		if text := h.Announced(u.Host, u.Path); text != "" {
			return &modules.Response{Status: 200, Header: map[string]string{}, Body: []byte(text)}, nil
		}
		return nil, errors.New("connection refused")
	}
	w.lock.Lock()
	defer w.lock.Unlock()
	return w.clusters[id].Serve(r)
}

// reboot cuts a host's power and restores it.
func (w *world) reboot(h *worldHost) {
	h.Delete("/run/pgrun/etcd-orders.start")
	h.SetUnit(modules.Unit{Name: unit, ActiveState: "inactive", UnitFileState: "enabled"})
	w.lock.Lock()
	w.stopEtcd(h)
	w.lock.Unlock()
	if h.cluster != 0 {
		if err := h.Job(context.Background(), unit, "start"); err != nil {
			w.t.Error(err)
		}
	}
}

func hashString(text string) uint64 {
	sum := fnv.New64a()
	_, _ = sum.Write([]byte(text))
	return sum.Sum64()
}
