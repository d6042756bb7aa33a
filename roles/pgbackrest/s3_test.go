package pgbackrest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

const configuration = "/etc/pgbackrest/pgbackrest.conf"

func TestValidateS3(t *testing.T) {
	for section, want := range map[string]string{
		"bucket: a.b.c, key: k, key_secret: s":                 `s3.bucket: "a.b.c" has a dot`,
		"bucket: a.b.c, key: k, key_secret: s, style: host":    `s3.bucket: "a.b.c" has a dot`,
		"bucket: a.b.c, key: k, key_secret: s, style: path":    "",
		"bucket: abc, key_type: auto":                          "",
		"bucket: abc, key_type: shared, key: k, key_secret: s": "",
		"bucket: abc, key_type: shared":                        "set `key_type: auto` instead",
		"bucket: abc, key_type: auto, key_secret: s":           "s3.key_type: is auto",
		"bucket: abc, key_type: iam":                           `s3.key_type: "iam" is not a key type`,
	} {
		c := newInventory(t, s3("endpoint: s3.example.com, region: eu, "+section))
		got := strings.Join(c.Validate(t, "db1", "pgbackrest").Lines(), "\n")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q, want %q", section, got, want)
		}
	}
}

// Before 2.58, every command of pgBackRest would fail, and no WAL would be archived.
func TestBucketWithADot(t *testing.T) {
	for _, x := range []struct {
		installed, offered string
		refused            bool
	}{
		{"", "2.45-1", true}, {"", "2.57.0-1", true}, {"", "2.58.0-1", false},
		{"2.55.1-1", "2.60.0-1", true}, {"2.60.0-1", "2.60.0-1", false},
	} {
		c := newInventory(t, s3("bucket: a.b.c, endpoint: s3.example.com, region: eu, key: k, key_secret: s, style: path"))
		h := newMachine()
		files := map[string]string{"/var/lib/dpkg/info/pgbackrest.md5sums": "pgbackrest"}
		if x.installed != "" {
			h.Install(fake.Package{Name: "pgbackrest", Version: x.installed, Files: files})
		}
		h.Offer(fake.Package{Name: "pgbackrest", Version: x.offered, Files: files})
		target, _ := c.Target(t, "db1", "pgbackrest", h, false)
		err := c.Action(t, "db1", "pgbackrest", "check").Do(t.Context(), target)
		if runner.IsRefused(err) != (x.refused && x.installed != "") {
			t.Errorf("%+v, in the checks: %v", x, err)
		}
		steps, err := c.Apply(t, "db1", "pgbackrest", h, false)
		if strings.Contains(fmt.Sprint(err), "needs pgBackRest 2.58 or later") != x.refused {
			t.Errorf("%+v: %v", x, err)
		}
		if (len(steps.Changed()) == 0) != x.refused || (h.Content(configuration) == "") != x.refused {
			t.Errorf("%+v:\n%s", x, steps)
		}
	}
}

func TestInstanceRole(t *testing.T) {
	c, h := newInventory(t, s3("bucket: orders, endpoint: s3.example.com, region: eu, key_type: auto")), newMachine()
	if steps, err := c.Apply(t, "db1", "pgbackrest", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	got := h.Content(configuration)
	if !strings.Contains(got, "\nrepo1-s3-key-type=auto\n") || strings.Count(got, "-s3-key") != 1 {
		t.Error(got)
	}
}
