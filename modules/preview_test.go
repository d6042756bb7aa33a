package modules_test

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules"
)

// In check mode a service sees the file that would be written, so check mode also
// reports the reload or restart that follows.
func TestServiceSeesPredictedFiles(t *testing.T) {
	h := etcdHost()
	if err := moduletest.Apply(t, h, etcdService()); err != nil {
		t.Fatal(err)
	}
	p := checkmode.NewPreview(h)
	for _, m := range []modules.Module{
		modules.File{Path: "/etc/etcd/etcd.conf", Content: "conf 2"}, modules.File{Path: "/etc/etcd/cert.pem", Content: "cert 1"},
	} {
		change, err := m.Check(t.Context(), p)
		if err != nil {
			t.Fatal(err)
		}
		if change != nil {
			p.Foresee(change.Foresees)
		}
	}
	reload, restart, err := etcdService().Stale(t.Context(), p)
	if err != nil || len(reload) > 0 || !slices.Equal(restart, []string{"/etc/etcd/etcd.conf"}) {
		t.Errorf("reload %v, restart %v, %v", reload, restart, err)
	}
	assertStale(t, h, nil, nil) // the real machine is unchanged
}

func TestPreviewOfADirectory(t *testing.T) {
	h := etcdHost()
	p := checkmode.NewPreview(h)
	p.Foresee(modules.Foreseen{
		Files: map[string]modules.Content{"/etc/etcd/more.conf": {Path: "/etc/etcd/more.conf", Data: []byte("more"), Attributes: modules.Attributes{Mode: 0o600}}},
		Gone:  []string{"/etc/etcd/cert.pem"},
	})
	names, err := p.ReadDir(t.Context(), "/etc/etcd")
	if err != nil || !slices.Equal(names, []string{"etcd.conf", "more.conf"}) {
		t.Errorf("%v, %v", names, err)
	}
	if _, err := p.Lstat(t.Context(), "/etc/etcd/cert.pem"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a file that would be removed: %v", err)
	}
	stat, err := p.Lstat(t.Context(), "/etc/etcd/more.conf")
	if err != nil || stat.Mode != 0o600 || stat.Size != 4 || !stat.ModTime.After(h.Now()) {
		t.Errorf("%+v, %v", stat, err)
	}
}

// In check mode, a hung member costs one timeout per distinct request, even if several steps send that request.
func TestPreviewDoesNotRepeatTimedOutRequests(t *testing.T) {
	h := etcdHost()
	asked := map[string]int{}
	h.Handle("GET", "*", func(r modules.Request) (*modules.Response, error) {
		asked[r.URL]++
		if r.URL == "http://db1/refused" {
			return nil, errors.New("connection refused")
		}
		return nil, fmt.Errorf("GET %s: %w", r.URL, &neterr.NoAnswerError{Within: 4 * time.Second})
	})
	p := checkmode.NewPreview(h)
	ask := func(url string) {
		t.Helper()
		for range 2 {
			if _, err := p.Get(t.Context(), modules.Request{URL: url}); err == nil {
				t.Error("answered")
			}
		}
	}
	ask("http://db1/cluster")
	ask("http://db1/config")
	ask("http://db1/refused")
	p.AskAgain()
	ask("http://db1/cluster")
	want := map[string]int{"http://db1/cluster": 2, "http://db1/config": 1, "http://db1/refused": 2}
	if !maps.Equal(asked, want) {
		t.Errorf("asked %v, want %v", asked, want)
	}
}
