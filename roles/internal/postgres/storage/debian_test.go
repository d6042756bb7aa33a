package storage

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestForeignCluster(t *testing.T) {
	const conf = "data_directory = '/var/lib/postgresql/17/main/'\nport = 5433\t\t# comment\n"
	for _, c := range []struct {
		name          string
		running, boot bool
		port          int
		data          string
		refused       bool
	}{
		{"elsewhere", true, true, 5432, "/var/lib/postgresql/17/orders", false},
		{"same folder", false, false, 5432, "/var/lib/postgresql/17/main", true},
		{"same port", true, false, 5433, "/data/17/orders", true},
		{"same port after the next boot", false, true, 5433, "/data/17/orders", true},
		{"same port, never again", false, false, 5433, "/data/17/orders", false},
	} {
		f := debianCluster{version: "17", name: "main", conf: conf, running: c.running, boot: c.boot}
		if err := f.refuseConflict(t.Context(), fake.New(), c.port, c.data); runner.IsRefused(err) != c.refused {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestOnlyAnEmptyClusterIsToBeRemoved(t *testing.T) {
	for file, isEmpty := range map[string]bool{"1259": true, "16384": false} {
		h := fake.New()
		h.Put("/etc/postgresql/17/main/postgresql.conf", "data_directory = '/data'\n")
		h.Put("/data/base/5/"+file, "")
		text := RefuseDebianCluster(t.Context(), h, 5432, "/data").Error()
		if strings.Contains(text, "pg_dropcluster") != isEmpty || strings.Contains(text, "adoption") == isEmpty {
			t.Errorf("%s: %s", file, text)
		}
	}
}

// /etc/postgresql belongs to postgres, and the refusal has commands for root.
func TestInvalidClusterNamesAreIgnored(t *testing.T) {
	for name, refused := range map[string]bool{"main": true, "a; reboot": false, "$(reboot)": false, "-x": false} {
		h := fake.New()
		h.Put("/etc/postgresql/17/"+name+"/postgresql.conf", "data_directory = '/data'\n")
		if err := RefuseDebianCluster(t.Context(), h, 5432, "/data"); runner.IsRefused(err) != refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestStartsAtBoot(t *testing.T) {
	for text, want := range map[string]bool{
		"": true, "# a comment\nauto # or not\n": true, "manual\n": false, "disabled\n": false,
	} {
		if got := startsAtBoot(text); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}
