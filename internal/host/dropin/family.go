package dropin

import (
	"path"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// family describes how one program reads its configuration. The zero value stands for an unknown program.
type family struct {
	dirs  []string
	names *regexp.Regexp // of the files in dirs that count
	parse func(text string) []setting

	main       string // read before the drop-ins, unless one of the next fields says otherwise
	isMainLast bool
	// include matches the place at which main includes the drop-ins, if the program does not read them by itself.
	include     *regexp.Regexp
	includeLine string
}

var (
	confName    = regexp.MustCompile(`^[^.].*\.conf$`)
	sourcesName = regexp.MustCompile(`\.sources$`)
	aptName     = regexp.MustCompile(`^([\w:-]+|[\w:-][\w:.-]*\.conf)$`)

	chronyConfDir      = regexp.MustCompile(`(?m)^\s*(confdir|include)\s.*/etc/chrony/conf\.d.*$`)
	chronySourceDir    = regexp.MustCompile(`(?m)^\s*(sourcedir|include)\s.*/etc/chrony/sources\.d.*$`)
	needrestartInclude = regexp.MustCompile(`(?m)^[^#\n]*/etc/needrestart/conf\.d.*$`)
)

const chronyMain = "/etc/chrony/chrony.conf"

// familyOf returns the family of a drop-in.
func familyOf(file string) family {
	dir := path.Dir(file)
	f := family{dirs: []string{dir}, names: confName}
	switch dir {
	case "/etc/sysctl.d":
		f.dirs, f.main, f.parse = listSystemdDirs(dir), "/etc/sysctl.conf", parseSysctl
	case "/etc/security/limits.d":
		f.main, f.parse = "/etc/security/limits.conf", parseLimits
	case "/etc/apt/apt.conf.d":
		f.names, f.main, f.isMainLast, f.parse = aptName, "/etc/apt/apt.conf", true, parseApt
	case "/etc/needrestart/conf.d":
		f.main, f.parse = "/etc/needrestart/needrestart.conf", parseNeedrestart
		f.include, f.includeLine = needrestartInclude, "do $_ for sort </etc/needrestart/conf.d/*.conf>;"
	case "/etc/chrony/conf.d":
		f.main, f.parse, f.include, f.includeLine = chronyMain, parseChrony, chronyConfDir, "confdir "+dir
	case "/etc/chrony/sources.d":
		f.names, f.parse = sourcesName, func(string) []setting { return nil } // servers add up
		f.main, f.include, f.includeLine = chronyMain, chronySourceDir, "sourcedir "+dir
	default:
		if !strings.HasPrefix(dir, "/etc/systemd/") || !strings.HasSuffix(dir, ".d") {
			return family{}
		}
		f.dirs, f.parse = listSystemdDirs(dir), parseSystemd
		if strings.HasSuffix(dir, ".conf.d") { // a daemon's, as opposed to a unit's
			f.main = strings.TrimSuffix(dir, ".d")
		}
	}
	return f
}

// listSystemdDirs returns a directory below /etc with those that systemd reads together with it.
func listSystemdDirs(dir string) (dirs []string) {
	if unit, isUnit := strings.CutPrefix(dir, "/etc/systemd/system/"); isUnit { // systemctl set-property writes there
		dirs = []string{"/etc/systemd/system.control/" + unit, "/run/systemd/system.control/" + unit}
	}
	for _, root := range []string{"/etc", "/run", "/usr/local/lib", "/usr/lib"} {
		dirs = append(dirs, root+strings.TrimPrefix(dir, "/etc"))
	}
	return dirs
}

// findInventoryKey returns the key of the inventory that chooses pgrun's value of a setting, or "".
func (f family) findInventoryKey(s setting) string {
	switch {
	case s.key == "SystemMaxUse":
		return "logging.journal_max_mb"
	case s.key == "NTP":
		return "os.time_servers"
	case strings.HasSuffix(s.key, " nofile"):
		return "os.open_files"
	// Other roles compute these two.
	case f.dirs[0] == "/etc/sysctl.d" && s.key != "vm.nr_hugepages" && !strings.HasSuffix(s.key, "ip_nonlocal_bind"):
		return "os.sysctl"
	}
	return ""
}
