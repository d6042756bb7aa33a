package patroni_test

import (
	"fmt"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/etcd/etcdtest"
)

// store is db1's etcd, through which hosts announce their data.
type store struct{ *etcdtest.Cluster }

func newStore() *store {
	s := &store{etcdtest.New()}
	s.list("db1")
	return s
}

// storeWithNoData returns a store in which these hosts have announced that they hold no data.
func storeWithNoData(hosts ...string) *store {
	s := newStore()
	for _, name := range hosts {
		s.put("/pgrun/orders/postgres/"+name, "none", "")
	}
	return s
}

// list makes hosts the members of etcd.
func (s *store) list(names ...string) {
	s.Members = nil
	for i, name := range names {
		m := api.Member{ID: uint64(i + 1), Name: name, PeerURLs: []string{fmt.Sprintf("http://10.0.0.1%d:2380", i+1)}}
		s.Members = append(s.Members, &etcdtest.Member{Member: m, Up: true})
	}
}

func (s *store) put(key, value, lease string) {
	id, _ := strconv.ParseInt(lease, 10, 64) // "" is none
	s.Put(key, value, api.Lease(id))
}

func (s *store) get(key string) string { return s.Value(key) }

// serve lets a host reach the store.
func (s *store) serve(m *machine) {
	m.Handle("POST", "http://10.0.0.11:2379/v3/*", s.Serve)
	m.Handle("POST", "https://10.0.0.11:2379/v3/*", s.Serve)
}

func (s *store) grant(seconds string) string {
	ttl, _ := strconv.Atoi(seconds)
	return strconv.FormatInt(int64(s.Grant(time.Duration(ttl)*time.Second)), 10)
}
