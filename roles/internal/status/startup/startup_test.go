package startup

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/status/startcheck"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	data        = home + "/17/main"
	bin         = "/usr/lib/postgresql/17/bin"
	includeBase = "include 'postgresql.base.conf'\n"
)

func putData(h *fake.Host, name, text string) {
	h.Put(data+"/"+name, text, modules.Attributes{Owner: "postgres", Group: "postgres", Mode: 0o600})
}

func newMember() *fake.Host {
	h := fake.New()
	h.AddUser("postgres", 105, home, "/bin/sh")
	for _, dir := range []string{home, data, data + "/global"} {
		h.PutDir(dir, modules.Attributes{Owner: "postgres", Group: "postgres", Mode: 0o700})
	}
	for _, name := range []string{"/postgres", "/pg_ctl", "/pg_controldata"} {
		h.Put(bin+name, "", modules.Root(0o755))
	}
	h.Put("/usr/lib/postgresql/17/lib/there.so", "")
	h.Put("/etc/own.key", "")
	h.Put("/proc/meminfo", "Hugetlb:   0 kB\n")
	h.Put("/var/log/postgresql/a.json", "")
	putData(h, "current_logfiles", "jsonlog /var/log/postgresql/a.json\n")
	putData(h, "global/pg_control", "")
	putData(h, mainFile, includeBase)
	putData(h, baseFile, "")
	h.Fail(1, "", "sh")
	return h
}

func checkMember(t *testing.T, h *fake.Host, want string) {
	t.Helper()
	o := &runner.Observer{View: &runner.View{Host: runner.Peer{Name: "db1"}}, Reader: h}
	s := server{Server: postgres.Server{Bin: bin, Data: data, Major: 17}}
	var got string
	for _, f := range s.Check(t.Context(), o, startcheck.OnSuspicion).Findings("db1") {
		got += f.String()
	}
	if !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFilesThatSettingsName(t *testing.T) {
	for text, want := range map[string]string{
		"include_if_exists 'x.conf'\n#include 'x.conf'":                     "",
		`shared_preload_libraries = 'there, "$libdir/there",there.so'`:      "",
		"shared_preload_libraries = gone\nShared_Preload_Libraries = there": "",
		"ssl = off\nssl_key_file = gone":                                    "",
		"include = 'x.conf' # why":                                          data + "/x.conf is missing",
		`shared_preload_libraries = '"there,there"'`:                        `library "there,there"`,
		"huge_pages = on":                         "no huge pages",
		"logging_collector = on":                  "cannot write to /var/log/postgresql/a.json",
		"include_dir 'conf.d'":                    "conf.d is missing",
		"shared_preload_libraries = 'there,gone'": `library "gone"`,
		"ssl = on\nssl_key_file = '/etc/own.key'": "access to the private key",
	} {
		h := newMember()
		putData(h, baseFile, text)
		checkMember(t, h, want)
	}
}

func TestBrokenBaseFileIsNamedAndOnlyASoundCopyAdvised(t *testing.T) {
	h := newMember()
	putData(h, baseFile, includeBase)
	putData(h, baseFile+".backup", includeBase)
	checkMember(t, h, baseFile+" includes itself: copy "+baseFile+" from another member")
	putData(h, baseFile+".backup", "timezone = UTC")
	checkMember(t, h, "from another member") // Patroni is about to overwrite its copy
	h.Delete(data + "/" + baseFile)
	checkMember(t, h, "cp "+data+"/"+baseFile+".backup")
}

func TestInvalidLineIsFound(t *testing.T) {
	for _, message := range []string{
		`invalid value for parameter "TimeZone": "x"`,
		`syntax error in file "` + data + "/" + autoFile + `" line 2, near token "x"`,
	} {
		h := newMember()
		putData(h, autoFile, "port = 1\ntimezone = x\nssl = off")
		h.Fail(1, "LOG:  "+message+"\nFATAL:  errors\n", bin+"/postgres")
		checkMember(t, h, "to disable line 2 of "+autoFile)
	}
}

func TestWrongOwnerIsRepairedFromItsTop(t *testing.T) {
	h := newMember()
	h.PutDir(data, modules.Root(0o700))
	checkMember(t, h, "chown -R postgres: "+data+"`")
	h.PutDir(home, modules.Root(0o755))
	checkMember(t, h, "chown -R postgres: "+home+"`")
	h.Delete(data + "/global/pg_control")
	checkMember(t, h, "")
}
