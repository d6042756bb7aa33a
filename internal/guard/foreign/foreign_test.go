package foreign

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

const (
	wantedData = "/var/lib/postgresql/17/main"
	program    = "/usr/libexec/pgrun/pgrun"
	patroni    = "/proc/7/cmdline /usr/bin/python3\x00/usr/local/bin/patroni\x00/opt/p.yml\x00"
	revision   = "\x00\x00\x00\x00\x00\x00\x00\x02_\x00\x00\x00\x00\x00\x00\x00\x00"
)

// files has entries of the forms "PATH CONTENT" and "PATH -> TARGET".
type files []string

func initdb(dir string, more ...string) files {
	return append(files{dir + "/global/pg_control", dir + "/base/5/1259", dir + "/base/5/PG_VERSION"}, more...)
}

func withTable(dir string, more ...string) files {
	return append(initdb(dir, more...), dir+"/base/5/16390")
}

func (f files) refuse(t *testing.T, roles ...string) error {
	h := fake.New()
	for _, line := range f {
		if name, target, isLink := strings.Cut(line, " -> "); isLink {
			h.PutLink(name, target)
		} else {
			name, text, _ := strings.Cut(line, " ")
			h.Put(name, text)
		}
	}
	claims := slices.DeleteFunc([]runner.Claims{
		{Role: "postgres", Folders: []string{wantedData}}, {Role: "etcd", Folders: []string{"/var/lib/etcd/main"}},
	}, func(c runner.Claims) bool { return !slices.Contains(roles, c.Role) })
	return Refuse(t.Context(), h, "main", runner.Peer{Name: "db1", Claims: claims})
}

func TestForeignHostsAreRefused(t *testing.T) {
	for want, f := range map[string]files{
		"a running Patroni":           {patroni, program},
		wantedData:                    withTable(wantedData, program),
		"/var/lib/postgresql/13/main": initdb("/var/lib/postgresql/13/main", "/var/lib/postgresql/13/main/base/16384/1"),
		"/mnt/d": withTable("/mnt/d",
			"/etc/postgresql/15/a/postgresql.conf data_directory = '/mnt/d/'"),
		"/mnt/linked": withTable("/mnt/linked", "/var/lib/postgresql/15/main -> /mnt/linked"),
		"/home/a/db":  withTable("/home/a/db", "/proc/9/comm postgres\n", "/proc/9/cwd -> /home/a/db"),
		"/opt/db":     withTable("/opt/db", "/etc/systemd/system/db.service ExecStart=postgres -D /opt/db"),
		"/pg/data":    initdb("/pg/data", "/pg/data/patroni.dynamic.json", program),
		"/mnt/pg":     withTable("/mnt/pg", "/etc/patroni/patroni.yml postgresql:\n  data_dir: /mnt/pg\n"),

		"/var/lib/etcd":      {"/var/lib/etcd" + etcdDatabase},
		"/var/lib/etcd/main": {"/var/lib/etcd/main" + etcdDatabase, `/etc/etcd/etcd.conf ETCD_DATA_DIR="/var/lib/etcd/main"`},
		"/data/etcd":         {"/data/etcd" + etcdDatabase, `/etc/etcd/etcd.conf data-dir: "/data/etcd"`},
		"/root/e":            {"/root/e" + etcdDatabase, "/proc/9/comm etcd\n", "/proc/9/fd/8 -> /root/e" + etcdDatabase},
		packagedEtcd:         {packagedEtcd + etcdDatabase + " key" + revision + "value"},
		"in " + packagedEtcd: {packagedEtcd + etcdDatabase, "/etc/default/etcd ETCD_ENABLE_V2=true"},
	} {
		if err := f.refuse(t, "etcd", "postgres"); !runner.IsRefused(err) || !strings.Contains(err.Error(), want+")") {
			t.Errorf("%s: %v", want, err)
		}
	}
}

func TestOtherHostsPass(t *testing.T) {
	const own, etcd = "/pg_hba.conf host all pgrun_probe all reject", "/var/lib/etcd" + etcdDatabase
	for name, f := range map[string]files{
		"new": nil,
		"the packages' defaults": initdb(wantedData, "/etc/default/etcd # ETCD_NAME=a",
			packagedEtcd+etcdDatabase+" checksum"+revision[8:]),
		"only drop-ins": withTable("/srv/outside", patroni, etcd, "/etc/systemd/system/patroni.service.d/pgrun.conf",
			"/etc/systemd/system/etcd.service.d/pgrun.conf"),
		"only configuration": withTable(wantedData, patroni, etcd, "/etc/patroni/config.yml # Written by pgrun: a",
			"/etc/etcd/etcd.yml # Written by pgrun.\n"),
		"a member gains etcd":       {patroni, "/etc/systemd/system/patroni.service.d/pgrun.conf"},
		"a predecessor's disk":      withTable(wantedData+".upgrade", wantedData+own, "/var/lib/etcd/main"+etcdDatabase),
		"destroyed, with copies":    withTable("/srv/copy", "/srv/copy"+own, "/var/lib/etcd/former"+etcdDatabase),
		"destroyed beside a server": withTable("/srv/outside", program),
		"a container":               {patroni, "/proc/1/ns/net -> net:[1]", "/proc/7/ns/net -> net:[2]"},
		"no daemons": {"/proc/7/cmdline python3\x00/usr/bin/patroni\x00--version\x00",
			"/proc/8/cmdline man\x00patroni\x00"},
	} {
		if err := f.refuse(t, "etcd", "postgres"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAnEtcdHostMayHaveAServerButNoPatroni(t *testing.T) {
	if err := withTable("/srv/outside/data").refuse(t, "etcd"); err != nil {
		t.Error(err)
	}
	if err := (files{patroni}).refuse(t, "etcd"); !runner.IsRefused(err) {
		t.Errorf("got %v", err)
	}
}
