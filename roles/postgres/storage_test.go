package postgres_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestStorageIsValidated(t *testing.T) {
	at := func(location string) string { return "tablespaces: [{name: a, location: " + location + "}]" }
	for section, want := range map[string]string{
		"wal_dir: /mnt/wal":                             "",
		"wal_dir: /var/lib/postgresql/wal":              "",
		"wal_dir: wal":                                  "wal_dir: \"wal\" must be an absolute",
		"wal_dir: /etc/wal":                             "wal_dir: /etc/wal is inside /etc",
		"wal_dir: /var/lib/postgresql":                  "wal_dir: the WAL would be in",
		"wal_dir: /var/lib/postgresql/17/x":             "wal_dir: the WAL would be in",
		at("/mnt/fast/a"):                               "",
		at("/var/lib/postgresql/a"):                     "",
		at("fast"):                                      "location: \"fast\" must be an absolute",
		at("/mnt/../etc"):                               "must be an absolute",
		at("/usr/a"):                                    "is inside /usr",
		at("/srv"):                                      "cannot be dedicated to one tablespace",
		at("/srv/a.restored"):                           "is named like",
		at("/var/lib/postgresql/17/orders/a"):           "overlaps /var/lib/postgresql/17",
		"{wal_dir: /mnt/w, " + at("/mnt/w") + "}":       "overlaps /mnt/w/17",
		"tablespaces: [{name: a}]":                      "must be an absolute",
		"tablespaces: [{name: pg_a, location: /srv/a}]": "begins with pg_",
		"tablespaces: [{name: ../a, location: /srv/a}]": "is not a valid tablespace name",
		"tablespaces: [{name: a, location: /srv/a}, {name: a, location: /srv/b}]":   "[1].name: \"a\" is listed twice",
		"tablespaces: [{name: a, location: /srv/a}, {name: b, location: /srv/a/b}]": "[1].location: /srv/a/b overlaps /srv/a",
		"{roles: [{name: o, state: absent}], " + at("/srv/a, owner: o") + "}":       "owner: the role o has state: absent",
	} {
		got := strings.Join(oneHostCluster(section).Validate(t, "db1", "postgres").Lines(), "\n")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", section, got, want)
		}
	}
}

func TestStorageIsChecked(t *testing.T) {
	const data, wal, space = "/var/lib/postgresql/17/orders", "/mnt/wal/17/orders", "/mnt/fast/a"
	runs := func(m *fake.Host) {
		m.Put(data+"/global/pg_control", "")
		m.Put(wal+"/000000010000000000000001", "")
		m.PutLink(data+"/pg_wal", wal)
	}
	for name, c := range map[string]struct {
		put  func(m *fake.Host)
		want string
	}{
		"a new host": {func(*fake.Host) {}, ""},
		"a member": {func(m *fake.Host) {
			runs(m)
			m.Put(space+"/PG_17/1", "")
			m.PutLink(data+"/pg_tblspc/1", space)
		}, ""},
		"a copy": {func(m *fake.Host) {
			m.PutLink(data+"/pg_wal", wal)
			m.Put(wal+"/1", "")
			m.Put(space+"/PG_17/1", "")
		}, ""},
		"WAL with the data": {
			func(m *fake.Host) { m.Put(data+"/global/pg_control", ""); m.Put(data+"/pg_wal/1", "") },
			"mv -T " + data + "/pg_wal " + wal,
		},
		"WAL elsewhere": {func(m *fake.Host) {
			m.Put(data+"/global/pg_control", "")
			m.PutLink(data+"/pg_wal", "/w")
		}, "mv -T /w "},
		"WAL without data":  {func(m *fake.Host) { m.Put(wal+"/1", "") }, wal + " on db1 is not empty"},
		"another's files":   {func(m *fake.Host) { runs(m); m.Put(space+"/letter", "") }, `it has "letter"`},
		"another's version": {func(m *fake.Host) { m.Put("/mnt/wal/17/letter", "") }, "belongs to root"},
		"a file":            {func(m *fake.Host) { m.Put("/mnt/fast", "") }, "/mnt/fast is not a directory"},
		"a link":            {func(m *fake.Host) { m.PutLink(space, "/x") }, "it is a link to /x"},
		"a closed folder":   {func(m *fake.Host) { m.PutDir("/mnt/fast", modules.Root(0o700)) }, "chmod o+x /mnt/fast"},
		"a mount point": {func(m *fake.Host) {
			m.PutDir(space, modules.Root(0o755))
			m.Put("/proc/self/mountinfo", "1 1 8:1 / "+space+" rw\n")
		}, "it is a mount point"},
		"a disk that is not mounted": {func(m *fake.Host) {
			m.SetUnit(modules.Unit{Name: "mnt-fast.mount", LoadState: "loaded", ActiveState: "inactive"})
		}, "/mnt/fast, which is not mounted"},
	} {
		m, in := bareHost(), oneHostCluster("{wal_dir: /mnt/wal, tablespaces: [{name: a, location: "+space+"}]}")
		m.Put("/proc/self/mountinfo", "")
		c.put(m)
		target, _ := in.Target(t, "db1", "postgres", m, false)
		err := in.Action(t, "db1", "postgres", "check").Do(t.Context(), target)
		if c.want == "" && err != nil || c.want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}
