package updates

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const (
	systemRequest = "/run/reboot-required"
	// ownRequest keeps the predicted reason until the reboot, for a run that is killed after the installation.
	ownRequest = "/run/pgrun/reboot-required"
)

func requestReboot(ctx context.Context, h modules.Host, why string) error {
	if why == "" {
		return nil
	}
	return h.WriteFile(ctx, modules.Content{Path: ownRequest, Data: []byte(why), Attributes: modules.Root(0o644)})
}

// ExplainReboot returns why the host needs a reboot, now or once the packages are installed, or "". A reboot ends each
// of the reasons, so that no host reboots at every run.
func ExplainReboot(ctx context.Context, o *runner.Observer, packages []Package) (string, error) {
	for _, find := range []func() (string, error){
		func() (string, error) { return modules.ReadText(ctx, o, ownRequest) },
		func() (string, error) { return findBootPackage(packages), nil },
		func() (string, error) { return findNewKernel(ctx, o) },
		func() (string, error) { return findSystemRequest(ctx, o) },
		func() (string, error) { return findOutdatedCode(ctx, o, packages) },
	} {
		why, err := find()
		if err != nil {
			return "", err
		}
		if why != "" {
			return why, nil
		}
	}
	return "", nil
}

var bootPackage = regexp.MustCompile(`^(linux-image-.*|.*-microcode|libc6|systemd|dbus|dbus-broker)$`)

func findBootPackage(packages []Package) string {
	for _, p := range packages {
		if bootPackage.MatchString(p.Name) {
			return "the update of " + p.Name + " takes effect at boot"
		}
	}
	return ""
}

func findSystemRequest(ctx context.Context, r modules.Reader) (string, error) {
	stat, err := modules.Lookup(ctx, r, systemRequest)
	if stat == nil {
		return "", err
	}
	return systemRequest + " exists", nil
}

var bootTime = regexp.MustCompile(`(?m)^btime (\d+)$`)

// findNewKernel looks for a kernel that was installed since the boot. Debian requests no reboot for one unless
// unattended-upgrades is installed. Versions are not compared: the boot loader may be set to an older one.
func findNewKernel(ctx context.Context, o *runner.Observer) (string, error) {
	names, err := o.ReadDir(ctx, "/boot")
	if errors.Is(err, fs.ErrNotExist) || o.Facts.Container {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	text, err := modules.ReadText(ctx, o, "/proc/stat")
	if err != nil {
		return "", err
	}
	found := bootTime.FindStringSubmatch(text)
	if found == nil {
		return "", errors.New("/proc/stat has no boot time")
	}
	booted, _ := strconv.ParseInt(found[1], 10, 64) // it consists of digits
	for _, name := range names {
		version, isKernel := strings.CutPrefix(name, "vmlinuz-")
		if !isKernel {
			continue
		}
		stat, err := o.Lstat(ctx, "/boot/"+name)
		if err != nil {
			return "", err
		}
		if stat.Changed.After(time.Unix(booted, 0)) && stat.Changed.Before(time.Now()) {
			return "the kernel " + version + " was installed since the boot", nil
		}
	}
	return "", nil
}

// findOutdatedCode looks for a library or interpreter that one of the cluster's services has loaded, and that was
// replaced or belongs to one of the packages. No update restarts those services.
func findOutdatedCode(ctx context.Context, o *runner.Observer, packages []Package) (string, error) {
	loaded, err := listLoadedCode(ctx, o)
	if err != nil {
		return "", err
	}
	for _, file := range slices.Sorted(maps.Keys(loaded)) {
		if name, replaced := strings.CutSuffix(file, " (deleted)"); replaced {
			return loaded[file] + " runs with a former " + path.Base(name), nil
		}
	}
	for _, p := range packages {
		for _, name := range []string{p.Name, p.Name + ":" + o.Facts.Arch} {
			files, err := modules.ReadText(ctx, o, "/var/lib/dpkg/info/"+name+".list")
			if err != nil {
				return "", err
			}
			for file := range strings.SplitSeq(files, "\n") {
				if service, is := loaded[strings.TrimPrefix(file, "/usr")]; is {
					return service + " has loaded " + p.Name, nil
				}
			}
		}
	}
	return "", nil
}

var (
	childOfInit = regexp.MustCompile(`\) \S 1 `)
	// mappedCode omits /usr, since packages list /usr/lib also as /lib.
	mappedCode = regexp.MustCompile(`(?m)^\S+ r-xp \S+ \S+ \S+ +(?:/usr)?(/(?:lib|s?bin).*)$`)
)

// listLoadedCode maps the files that the cluster's services execute to a service. It reads only the children of init:
// the main processes, and the postmaster.
func listLoadedCode(ctx context.Context, o *runner.Observer) (map[string]string, error) {
	names, err := o.ReadDir(ctx, "/proc")
	if err != nil {
		return nil, err
	}
	loaded := map[string]string{}
	for _, pid := range names {
		read := func(file string) string {
			text, _ := modules.ReadText(ctx, o, "/proc/"+pid+"/"+file) // the process may have exited
			return text
		}
		if strings.Trim(pid, "0123456789") != "" || !childOfInit.MatchString(read("stat")) {
			continue
		}
		cgroup := read("cgroup")
		for _, service := range listServices(o.Host) {
			if !strings.Contains(cgroup, "/"+service+".service") {
				continue
			}
			for _, found := range mappedCode.FindAllStringSubmatch(read("maps"), -1) {
				loaded[found[1]] = service
			}
		}
	}
	return loaded, nil
}
