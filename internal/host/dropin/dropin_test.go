package dropin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
)

type files = map[string]string

func TestFindConflicts(t *testing.T) {
	const (
		journald, timesyncd = "/etc/systemd/journald.conf.d/", "/etc/systemd/timesyncd.conf.d/"
		unit, apt, sysctl   = "/etc/systemd/system/patroni.service.d/", "/etc/apt/apt.conf.d/", "/etc/sysctl.d/"
		limits, needrestart = "/etc/security/limits.d/", "/etc/needrestart/conf.d/"
		chrony, sources     = "/etc/chrony/conf.d/", "/etc/chrony/sources.d/"
	)
	own := files{
		journald + "pgrun.conf":     "[Journal]\nStorage=persistent\nSystemMaxUse=1024M\n",
		timesyncd + "pgrun.conf":    "[Time]\nNTP=a b\n",
		unit + "pgrun.conf":         "After=a\nRestart=always\nExecStart=\nExecStart=/x\nEnvironment=A=1\nPrivateTmp=yes\n",
		apt + "52pgrun":             "// Why.\nUnattended-Upgrade::Package-Blacklist {\n  \"^a$\";\n  \"^b$\";\n};\n",
		sysctl + "99-zz-pgrun.conf": "vm.swappiness = 1\nnet.ipv4.ip_local_port_range = 10240 65000\n",
		limits + "90-pgrun.conf":    "postgres soft nofile 65536\npostgres hard nofile 65536\n",
		needrestart + "pgrun.conf":  "$nrconf{override_rc}{qr(^patroni)} = 0;\n",
		chrony + "pgrun.conf":       "authselectmode ignore\n",
		sources + "pgrun.sources":   "server a iburst prefer\n",
	}
	for name, c := range map[string]struct {
		dir    string
		others files
		want   string // a part of the only conflict; "": there is none
	}{
		"pgrun's file is later": {journald, files{journald + "99-role.conf": "SystemMaxUse=512M"},
			"pgrun's " + journald + "pgrun.conf overrides " + journald + "99-role.conf in SystemMaxUse (1024M instead of " +
				"512M): remove that from " + journald + "99-role.conf, or set its value in logging.journal_max_mb"},
		"pgrun's file is earlier": {journald, files{"/run/systemd/journald.conf.d/z.conf": "Storage = volatile"},
			"z.conf overrides pgrun's " + journald + "pgrun.conf in Storage (volatile instead of persistent)"},
		"the main file":     {journald, files{"/etc/systemd/journald.conf": "Storage=none"}, "journald.conf in Storage"},
		"the same size":     {journald, files{journald + "z.conf": "SystemMaxUse=1G"}, ""},
		"another key":       {journald, files{journald + "z.conf": "#Storage=auto\nCompress=no"}, ""},
		"an ignored name":   {journald, files{journald + "z.conf.bak": "Storage=none"}, ""},
		"a package's value": {journald, files{"/usr/lib/systemd/journald.conf.d/a.conf": "Storage=none"}, ""},
		"a package wins":    {journald, files{"/usr/lib/systemd/journald.conf.d/z.conf": "Storage=none"}, "in Storage"},
		"a masked file": {journald,
			files{"/usr/lib/systemd/journald.conf.d/z.conf": "Storage=none", journald + "z.conf": ""}, ""},
		"set back": {journald, files{journald + "y.conf": "Storage=none", journald + "z.conf": "Storage=persistent"}, ""},

		"more servers":  {timesyncd, files{timesyncd + "z.conf": "NTP=c"}, ""},
		"other servers": {timesyncd, files{timesyncd + "z.conf": "NTP=\nNTP=c"}, "pgrun.conf in NTP: remove"},

		"a unit's additions": {unit, files{unit + "z.conf": "After=\nEnvironment=B=2\nPrivateTmp=true"}, ""},
		"a unit's variable":  {unit, files{unit + "z.conf": `Environment=B=2 "A=secret"`}, "in Environment A: remove"},
		"systemctl edit": {unit, files{unit + "override.conf": "Restart=no\nExecStart=\nExecStart=/y secret"},
			"override.conf in Restart (always instead of no), ExecStart: remove"},

		"a cleared tree": {apt, files{apt + "90-role": "#clear Unattended-Upgrade;\n"},
			"90-role overrides pgrun's " + apt + "52pgrun in Unattended-Upgrade::Package-Blacklist: remove"},
		"cleared in apt.conf": {apt, files{"/etc/apt/apt.conf": "#clear unattended-upgrade;"}, "apt.conf overrides"},
		"cleared before":      {apt, files{apt + "50-role": "#clear Unattended-Upgrade;"}, ""},
		"not cleared": {apt, files{
			apt + "90-a": "// #clear Unattended-Upgrade;\n#clear Unattended;\n#clear Unattended-Upgrade::Origins-Pattern;",
			apt + "90-b": `Unattended-Upgrade::Package-Blacklist { "c"; };`, apt + "90.bak": "#clear Unattended-Upgrade;",
		}, ""},

		"sysctl.conf": {sysctl, files{"/etc/sysctl.conf": "-vm/swappiness=10\nnet.ipv4.ip_local_port_range=10240\t65000"},
			"in vm.swappiness (1 instead of 10): remove that from /etc/sysctl.conf, or set its value in os.sysctl"},
		"another of pgrun's": {sysctl, files{sysctl + "90-pgrun.conf": "vm.swappiness=10"}, ""},

		"both limits": {limits, files{limits + "pg.conf": "postgres - nofile 1024 # why"},
			"in postgres soft nofile (1024 instead of 65536), postgres hard nofile"},
		"everybody's limit": {limits, files{limits + "z.conf": "* - nofile 1024"}, ""},

		"a new hash": {needrestart, files{needrestart + "z.conf": "$nrconf{override_rc} = {\n qr(^dbus) => 0,\n};"},
			"in $nrconf{override_rc}{qr(^patroni)}: remove"},
		"the package's hash": {needrestart, files{"/etc/needrestart/needrestart.conf": "$nrconf{override_rc} = {\n};\n" +
			"if(-d q(/etc/needrestart/conf.d)) {\n foreach my $fn (sort </etc/needrestart/conf.d/*.conf>) {"}, ""},
		"no conf.d": {needrestart, files{"/etc/needrestart/needrestart.conf": "# /etc/needrestart/conf.d"}, "no effect"},

		"no sourcedir": {sources, files{chronyMain: "sourcedir /run/chrony-dhcp\n#sourcedir /etc/chrony/sources.d"},
			"pgrun.sources has no effect: add `sourcedir /etc/chrony/sources.d` to /etc/chrony/chrony.conf"},
		"a sourcedir": {sources, files{chronyMain: "pool a\nsourcedir /etc/chrony/sources.d\n"}, ""},
		"after confdir": {chrony, files{chronyMain: "confdir /etc/chrony/conf.d\nauthselectmode require"},
			"chrony.conf overrides pgrun's"},
		"before confdir": {chrony, files{chronyMain: "authselectmode require\nconfdir /etc/chrony/conf.d"},
			"overrides /etc/chrony/chrony.conf in authselectmode (ignore instead of require)"},
	} {
		h := fake.New()
		for file, text := range c.others {
			h.Put(file, text)
		}
		var conflicts []Conflict
		var err error
		for file, text := range own {
			if strings.HasPrefix(file, c.dir) {
				conflicts, err = FindConflicts(t.Context(), h, file, text) // as in check mode, it is not written yet
			}
		}
		got := fmt.Sprint(conflicts)
		if err != nil || len(conflicts) != min(len(c.want), 1) || !strings.Contains(got, c.want) ||
			strings.Contains(got, "secret") {
			t.Errorf("%s: got %s, %v\nwant %s", name, got, err, c.want)
		}
	}
}
