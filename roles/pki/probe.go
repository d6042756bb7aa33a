package pki

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const probeTimeout = 2 * time.Second

// listener is a port of etcd or Patroni.
type listener struct {
	address runner.Address
	path    string
}

// listListeners returns the listeners of the role that have TLS by the inventory.
func listListeners(hosts []runner.Peer, role string) []listener {
	return slices.DeleteFunc(listAll(hosts, role), func(l listener) bool { return l.address.Scheme != "https" })
}

func listAll(hosts []runner.Peer, role string) (list []listener) {
	for _, p := range hosts {
		// The packages that declare these types import this one.
		switch told, _ := runner.Published[struct{ Client, REST runner.Address }](p, role); {
		case told.Client.IsValid():
			list = append(list, listener{told.Client, "/version"})
		case told.REST.IsValid():
			list = append(list, listener{told.REST, "/liveness"})
		}
	}
	return list
}

// isEtcdOpen reports whether any member of etcd responds without TLS. It is the last to stop doing so, and unlike
// Patroni it logs no traceback for such a request.
func isEtcdOpen(ctx context.Context, r modules.Reader, v *runner.View) bool {
	return len(listPlain(ctx, r, listAll(v.Peers(), "etcd"))) > 0
}

// listPlain returns the listeners that respond without TLS.
func listPlain(ctx context.Context, r modules.Reader, all []listener) []listener {
	return listResponding(all, func(l listener) (*modules.Response, error) {
		l.address.Scheme = "http"
		return r.Get(ctx, modules.Request{URL: l.address.URL(l.path), Deadline: probeTimeout})
	})
}

// listSecure returns the listeners that respond over TLS.
func listSecure(ctx context.Context, r modules.Reader, all []listener, files modules.TLS) []listener {
	return listResponding(all, func(l listener) (*modules.Response, error) {
		return r.Get(ctx, modules.Request{URL: l.address.URL(l.path), Deadline: probeTimeout, TLS: files})
	})
}

func listResponding(all []listener, get func(listener) (*modules.Response, error)) []listener {
	responding := make([]listener, len(all))
	var group sync.WaitGroup
	for i, l := range all {
		group.Go(func() {
			// A server that expects TLS may say so with status 400.
			if response, err := get(l); err == nil && response.Status != 400 {
				responding[i] = l
			}
		})
	}
	group.Wait()
	return slices.DeleteFunc(responding, func(l listener) bool { return !l.address.IsValid() })
}

func exists(ctx context.Context, r modules.Reader, path string) bool {
	_, err := r.Lstat(ctx, path)
	return err == nil
}
