package pgbackrest_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/procedure/attach"
	"github.com/pgrun/pgrun/roles/pgbackrest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

const password = "cipher_pass: a password of many characters"

// newInventory has two database hosts, and a backup host unless the section names another repository.
func newInventory(t *testing.T, section string) roletest.Cluster {
	t.Helper()
	certificate, key, err := pki.NewAuthority("orders")
	if err != nil {
		t.Fatal(err)
	}
	caPath := fmt.Sprintf("{ca_certificate: %q, ca_key: %q, members: true}", certificate, key)
	host := func(name, address string, groups ...string) roletest.Host {
		return roletest.Host{Name: name, Address: address, Groups: groups, Sections: map[string]string{"pki": caPath,
			"pgbackrest": section}}
	}
	c := roletest.Cluster{
		Name: "orders",
		Registry: runner.Registry{
			{Name: "cluster", New: cluster.New},
			{Name: "pki", New: pki.New},
			{Name: "pgbackrest", New: pgbackrest.New, Extend: attach.PgBackRest, Reads: []string{"cluster", "pki", "postgres"}},
			{Name: "postgres", Group: "postgres", New: postgres.New, Reads: []string{"cluster"}},
		},
		Hosts: []roletest.Host{host("db1", "10.0.0.11", "postgres"), host("db2", "10.0.0.12", "postgres")},
	}
	if !strings.Contains(section, "s3") && !strings.Contains(section, "shared_folder") {
		c.Hosts = append(c.Hosts, host("backup1", "10.0.0.31", "backup"))
	}
	return c
}

func newMachine() *fake.Host {
	h := fake.New()
	h.Put("/etc/passwd", "root:x:0:0:root:/root:/bin/bash\npostgres:x:100:100::/var/lib/postgresql:/bin/bash\n")
	h.Put("/etc/group", "root:x:0:\npostgres:x:100:\n")
	h.PutDir("/etc/pgbackrest", modules.Root(0o755))
	h.PutDir("/var/lib/postgresql", modules.Attributes{Owner: "postgres", Group: "postgres", Mode: 0o755})
	h.Say("Size\n100000000000\n", "df")
	h.Say("", "pgbackrest", "repo-ls")
	h.Say("20261221-010003F\n", listsBackups()...)
	archiveSegments(h, 3, 4)
	for _, name := range []string{"pgbackrest", "postgresql-17", "postgresql-client-17"} {
		h.Offer(fake.Package{Name: name, Version: "2.55.1-1", Files: map[string]string{"/var/lib/dpkg/info/" + name + ".md5sums": name}})
	}
	h.SetUnit(modules.Unit{Name: "pgbackrest.service", LoadState: "loaded", ActiveState: "inactive", UnitFileState: "disabled"})
	return h
}

func TestApply(t *testing.T) {
	for _, x := range []struct{ name, section, host string }{
		{"database", password, "db1"},
		{"backup", password, "backup1"},
		{"s3", password + "\ns3: {bucket: orders, endpoint: s3.example.com, region: eu, key: the key of S3, key_secret: the secret of it}", "db1"},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // the certificates' dates are in the golden file
				c, h := newInventory(t, x.section), newMachine()
				steps, err := c.Apply(t, x.host, "pgbackrest", h, false)
				if err != nil {
					t.Fatalf("%v\n%s", err, steps)
				}
				roletest.Golden(t, x.name, steps.String())
				if steps, err = c.Apply(t, x.host, "pgbackrest", h, false); err != nil || len(steps.Changed()) > 0 {
					t.Errorf("the second run: %v\n%s", err, steps)
				}
			})
		})
	}
}

// The role skips a host that takes no part in the backups, and a cluster without a repository.
func TestWanted(t *testing.T) {
	c := newInventory(t, password)
	c.Hosts = append(c.Hosts, roletest.Host{Name: "lb1", Address: "10.0.0.21", Groups: []string{"balancers"}})
	for host, want := range map[string]bool{"db1": true, "backup1": true, "lb1": false} {
		view, _ := c.View(t, host, "pgbackrest")
		if got := runner.Wants(c.Role(t, host, "pgbackrest"), view); got != want {
			t.Errorf("%s: %t", host, got)
		}
	}
	c.Hosts = c.Hosts[:2]
	if view, _ := c.View(t, "db1", "pgbackrest"); runner.Wants(c.Role(t, "db1", "pgbackrest"), view) {
		t.Error("a cluster without a repository wants backups")
	}
}

func TestValidate(t *testing.T) {
	for _, x := range []struct{ section, host, want string }{
		{password, "db1", ""},
		{"", "db1", "cipher_pass: is missing"},
		{"encrypt: false", "db1", ""},
		{password + "\nkeep_full: -1", "backup1", "keep_full: -1 is not a number of full backups"},
		{password + "\nkeep_days: 0", "backup1", "keep_days: 0 would keep no backup"},
		{password + "\nfolder: /etc/backups", "backup1", "folder: "},
		{password + "\nqueue_max_mb: 3", "db1", "queue_max_mb: 3 is too small"},
		{password + "\nschedule: {full: \"0 1 * * 0; rm\"}", "backup1", "schedule.full: "},
		{password + "\ns3: {bucket: A, endpoint: \"https://s3\", region: eu}", "db1",
			"s3.bucket: \"A\" is not a valid bucket name\ns3.endpoint: \"https://s3\" is not a host name"},
		{s3("endpoint: s3.example.com, region: eu"), "db1", "s3.bucket: \"\" is not a valid bucket name\ns3.key: key and " +
			"key_secret are both required"},
		{s3("bucket: orders, region: eu"), "db1", "s3.endpoint: is missing"},
		{s3("bucket: orders, endpoint: \"http://minio:9000\", region: eu"), "db1",
			"s3.endpoint: \"http://minio:9000\" does not use TLS"},
		{s3("bucket: orders, endpoint: \"10.0.0.9:9000\", region: eu, key: k, key_secret: s"), "db1",
			`s3.style: must be "path"`},
		{s3("bucket: orders, endpoint: \"10.0.0.9:9000\", region: eu, key: k, key_secret: s, style: path"), "db1", ""},
	} {
		problems := strings.Join(newInventory(t, x.section).Validate(t, x.host, "pgbackrest").Lines(), "\n")
		for line := range strings.SplitSeq(x.want, "\n") {
			if !strings.Contains(problems, line) || x.want == "" && problems != "" {
				t.Errorf("%s on %s: %s\nwant %s", x.section, x.host, problems, x.want)
			}
		}
	}
}

func s3(section string) string { return password + "\ns3: {" + section + "}" }

// If only some hosts have a bucket configured, WAL would pile up on their disks.
func TestAnotherBucketIsRefused(t *testing.T) {
	c := newInventory(t, password)
	c.Hosts[0].Sections["pgbackrest"] = s3("bucket: orders, endpoint: s3.example.com, region: eu, key: k, key_secret: s")
	for _, host := range []string{"db1", "backup1"} {
		if problems := c.Validate(t, host, "pgbackrest").Lines(); len(problems) != 1 ||
			!strings.Contains(problems[0], `so set pgbackrest.s3 in the group "all"`) {
			t.Errorf("%s: %v", host, problems)
		}
	}
}

// PostgreSQL can archive in one way only.
func TestAnotherArchiveIsRefused(t *testing.T) {
	c := newInventory(t, password)
	c.Hosts[0].Sections["postgres"] = "parameters: {archive_command: cp %p /backup}"
	if problems := c.Validate(t, "db1", "pgbackrest").Lines(); len(problems) != 1 || !strings.Contains(problems[0], "postgres.parameters has archive_command") {
		t.Errorf("%v", problems)
	}
}

// Someone's backups may depend on a configuration that pgrun did not write.
func TestForeignConfigurationStays(t *testing.T) {
	c, h := newInventory(t, password), newMachine()
	h.Put("/etc/pgbackrest/pgbackrest.conf", "[global]\nrepo1-path=/backup\n")
	if _, err := c.Apply(t, "db1", "pgbackrest", h, false); !runner.IsRefused(err) ||
		!strings.Contains(err.Error(), "not written by pgrun") {
		t.Errorf("%v", err)
	}
}

// A directory that holds another user's files does not become a repository.
func TestForeignDirStays(t *testing.T) {
	c, h := newInventory(t, password+"\nfolder: /srv/files"), newMachine()
	h.PutDir("/srv/files", modules.Attributes{Owner: "alice", Group: "alice", Mode: 0o755})
	h.Put("/srv/files/thesis.txt", "")
	if _, err := c.Apply(t, "backup1", "pgbackrest", h, false); !runner.IsRefused(err) || !strings.Contains(err.Error(), "belongs to alice") {
		t.Errorf("%v", err)
	}
}

// A repository's files and metrics are named after it.
func TestBackupHostNamedS3(t *testing.T) {
	c := newInventory(t, password+"\ns3: {bucket: orders, endpoint: s3.example.com, region: eu, key: k, key_secret: s}")
	c.Hosts = append(c.Hosts, roletest.Host{Name: "s3", Address: "10.0.0.31", Groups: []string{"backup"}, Sections: c.Hosts[0].Sections})
	for _, host := range []string{"db1", "s3"} {
		if problems := c.Validate(t, host, "pgbackrest").Lines(); len(problems) != 1 || !strings.Contains(problems[0], "give the host another name") {
			t.Errorf("%s: %q", host, problems)
		}
	}
}

func TestABackupHostGetsTheExtensions(t *testing.T) {
	for own, want := range map[string]bool{"": true, "packages: []": false} {
		c := newInventory(t, password)
		c.Hosts[1].Sections["postgres"], c.Hosts[2].Sections["postgres"] = "packages: [postgresql-17-pgvector]", own
		o := c.Observer(t, "backup1", "pgbackrest", newMachine())
		packages, err := (&pgbackrest.Role{}).Installation(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(fmt.Sprintf("%#v", packages), "pgvector") != want {
			t.Errorf("with %q: %#v", own, packages)
		}
	}
}
