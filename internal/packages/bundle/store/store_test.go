package store

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/modules"
)

var trixie = bundle.System{OS: "debian", Codename: "trixie", Architecture: "amd64"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

// addVersion has a host offer one version of patroni to the bundle in dir.
func addVersion(t *testing.T, dir string, system bundle.System, version string) (bundle.Difference, error) {
	w, err := NewWriter(dir)
	if err != nil {
		return bundle.Difference{}, err
	}
	defer w.Close()
	host := t.TempDir()
	index, err := bundle.ParseIndex(fmt.Sprintf("Package: patroni\nVersion: %s\nArchitecture: all\nSize: %d\nSHA256: %s\n",
		version, len(version), bundle.Digest(version)))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(host, index[0].File), []byte(version), 0o600))
	client := bundle.Client{Ask: func(_ context.Context, kind string, body []byte) ([]byte, error) {
		if kind == bundle.AskOffer {
			return w.ReceiveOffer(body)
		}
		return w.ReceiveData(body)
	}}
	info := bundle.Info{Format: bundle.Format, System: system, Source: "pgdg"}
	difference, err := client.Offer(t.Context(), bundle.Listing{Info: info, Index: index.Text()})
	if err != nil || !difference.Changes {
		return difference, err
	}
	return difference, client.SendFiles(t.Context(), host, index, func(int64) {})
}

func makeBundle(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "bundles", "first")
	_, err := addVersion(t, dir, trixie, "1")
	must(t, err)
	return dir
}

func listMissing(dir string, specs ...string) []string {
	return New(dir).ListMissing(modules.PackageNeeds{Required: specs, Optional: []string{"absent"}})
}

func TestABundleKeepsItsOlderVersions(t *testing.T) {
	dir := makeBundle(t)
	for _, isChange := range []bool{true, false} {
		difference, err := addVersion(t, dir, trixie, "2")
		must(t, err)
		if difference.Changes != isChange {
			t.Errorf("%+v, want a change: %v", difference, isChange)
		}
	}
	if missing := listMissing(dir, "patroni=1", "patroni=2", "etcd"); !slices.Equal(missing, []string{"etcd"}) {
		t.Errorf("missing: %q", missing)
	}
}

func TestAnotherRunRepairsABundle(t *testing.T) {
	dir := makeBundle(t)
	_, err := addVersion(t, dir, trixie, "2")
	must(t, err)
	must(t, os.WriteFile(dir+"/patroni_2_all.deb", []byte("x"), 0o600))
	_, err = New(dir).ServeIndex(nil)
	wantError(t, err, "patroni_2_all.deb has the wrong checksum")
	must(t, os.Remove(dir+"/patroni_1_all.deb"))
	_, err = New(dir).Check()
	wantError(t, err, "patroni_1_all.deb: no such file")

	difference, err := addVersion(t, dir, trixie, "2")
	must(t, err)
	if !slices.Equal(difference.Dropped, []string{"patroni_1_all.deb"}) {
		t.Errorf("%+v", difference)
	}
	_, err = New(dir).ServeIndex(nil)
	must(t, err)
}

func writeFormat(dir string, format int) error {
	return os.WriteFile(dir+"/bundle.json", fmt.Appendf(nil, `{"format": %d}`, format), 0)
}

func TestBadBundles(t *testing.T) {
	for want, damage := range map[string]func(dir string) error{
		"is not a bundle":       os.RemoveAll,
		"is not complete":       func(dir string) error { return os.Remove(dir + "/Packages") },
		"Packages is damaged":   func(dir string) error { return os.Truncate(dir+"/Packages", 50) },
		"has format 2":          func(dir string) error { return writeFormat(dir, 2) },
		"chmod o-w":             func(dir string) error { return os.Chmod(filepath.Dir(dir), 0o777) },
		"it is writable by eve": func(dir string) error { return os.Chmod(dir+"/Packages", 0o666) },
		"use one of your own":   func(dir string) error { return os.Chmod(dir, 0o777|os.ModeSticky) },
	} {
		dir := makeBundle(t)
		must(t, damage(dir))
		_, err := New(dir).Check()
		wantError(t, err, want)
	}
}

func TestAWriterLeavesOtherDirectoriesAlone(t *testing.T) {
	dir, other := makeBundle(t), trixie
	other.Architecture = "arm64"
	_, err := addVersion(t, dir, other, "2")
	wantError(t, err, "is a bundle for debian trixie on amd64")

	lock, err := bundle.Lock(dir)
	must(t, err)
	_, err = addVersion(t, dir, trixie, "2")
	wantError(t, err, "another run of bundle.yml")
	must(t, lock.Close())

	must(t, os.Remove(dir+"/bundle.json"))
	_, err = addVersion(t, dir, trixie, "2")
	wantError(t, err, "is not a bundle, and has other files")
}

// The files are those of format 1, which every later pgrun must read.
func TestFormat1(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{
		"bundle.json": `{"format": 1, "os": "debian", "codename": "trixie", "architecture": "amd64", "source": "pgdg"}`,
		"Packages": "Package: patroni\nVersion: 1:4\nArchitecture: all\nSize: 1\nSHA256: " + bundle.Digest("x") +
			"\nFilename: ./patroni_1%3a4_all.deb\n\n",
		"patroni_1%3a4_all.deb": "x",
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	client := bundle.Client{System: trixie, Ask: func(context.Context, string, []byte) ([]byte, error) {
		return New(dir).ServeIndex(nil)
	}}
	_, err := client.FetchIndex(t.Context())
	must(t, err)
	client.System.Codename = "forky"
	_, err = client.FetchIndex(t.Context())
	wantError(t, err, "is for debian trixie on amd64, but this host has debian forky on amd64")
}
